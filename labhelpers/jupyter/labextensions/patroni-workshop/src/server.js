// Requests to the course's own URLs on JupyterLab's server (labhelpers/jupyter/server_extension.py).

/**
 * Return a function that sends a request to `/workshop/NAME`, and returns the answer's JSON.
 * @param {ImportShared} importShared
 * @param {string} name
 * @returns {Promise<(method: string, parameters: Record<string, string>, body?: object) => Promise<any>>}
 */
export async function createClient(importShared, name) {
  const { URLExt } = await importShared("@jupyterlab/coreutils");
  const { ServerConnection } = await importShared("@jupyterlab/services");

  return async (method, parameters, body) => {
    const settings = ServerConnection.makeSettings();
    const url = URLExt.join(settings.baseUrl, "workshop", name) + URLExt.objectToQueryString(parameters);
    const response = await ServerConnection.makeRequest(url, { method, body: JSON.stringify(body) }, settings);
    if (!response.ok) throw await ServerConnection.ResponseError.create(response);
    return response.json();
  };
}

/**
 * The server's texts are in the language of the notebook in which they appear.
 * @param {NotebookPanel} panel
 */
export const languageOf = panel => panel?.model?.getMetadata("workshop")?.language ?? "en";
