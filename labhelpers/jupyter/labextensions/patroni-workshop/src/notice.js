// A notification that closes by itself, because it covers the buttons below the live chart.

/**
 * Return a function that shows a text for a while, in place of its previous one.
 * @param {ImportShared} importShared
 * @param {"info" | "success"} type
 * @param {number} milliseconds
 * @returns {Promise<(text: string) => void>}
 */
export async function createNotice(importShared, type, milliseconds) {
  const { Notification } = await importShared("@jupyterlab/apputils");
  let latestId = "";

  return text => {
    if (latestId) Notification.dismiss(latestId);
    // On a busy page, the timer of autoClose can miss the event that starts it.
    const id = Notification.emit(text, type, { autoClose: false });
    setTimeout(() => Notification.dismiss(id), milliseconds);
    latestId = id;
  };
}
