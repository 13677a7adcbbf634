# The documentation site. docs/contributing/publishing.md says how to build it.
site_name: Patroni Workshop
site_dir: build/docs
strict: true
use_directory_urls: false  # so that links work without a web server
hooks: [docs/hooks.py]
exclude_docs: |
  examples/
  hooks.py
  make_front_page.py
  requirements.lock
  __pycache__/
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

nav:
  - Introduction: index.md
  - Installation:
      - In a container: container.md
      - On Debian: debian.md
      - Your notebooks: notebooks.md
      - Choose the versions: versions.md
      - Troubleshooting: troubleshooting.md
  - Guides:
      - Write your own experiment: experiment.md
      - Simulate your own cluster: simulate.md
      - How accurate the simulator is: simulator-accuracy.md
      - Surprises: surprises.md
      - Patroni's behave suite: behave.md
  - For trainers:
      - Teaching a class: trainers.md
      - The machines of a class: machines.md
      - Batches: batches.md
      - A chapter of your own: own-chapter.md
  - Runbooks:
      - By symptom or alert: runbooks/index.md
      - Responding to alerts: runbooks/alerts.md
      - From a message to its cause: runbooks/messages.md
      - Tested settings for drivers: runbooks/drivers.md
      - Manual failover: runbooks/manual-failover.md
      - Split brain: runbooks/split-brain.md
      - Promote the standby site: runbooks/promote-standby-site.md
      - Restore etcd: runbooks/restore-etcd.md
      - Point-in-time recovery: runbooks/point-in-time-recovery.md
      - Full WAL disk: runbooks/full-wal-disk.md
      - Replace a replica: runbooks/replace-replica.md
      - Replace an etcd member: runbooks/replace-etcd-member.md
      - Switchover: runbooks/switchover.md
      - Site switchover: runbooks/site-switchover.md
      - Configuration change: runbooks/configuration-change.md
      - Stop, start or reboot: runbooks/stop-start-cluster.md
      - Minor update: runbooks/minor-update.md
      - Major upgrade: runbooks/major-upgrade.md
      - Add or remove a member: runbooks/add-remove-member.md
      - Secure the REST API: runbooks/secure-rest-api.md
      - Virtual IP: runbooks/virtual-ip.md
      - Convert a standalone server: runbooks/convert-standalone.md
  - Bugs in Patroni:
      - A former leader recreates the key: patroni-bugs/stale-leader.md
      - Exit without quorum: patroni-bugs/exit-without-quorum.md
      - Lost commits in quorum mode: patroni-bugs/quorum-loss.md
  - Reference:
      - Commands: reference/commands.md
      - Magics: reference/magics.md
      - Python API:
          - Labs: reference/lab.md
          - incidents: reference/incidents.md
          - experiment: reference/experiment.md
          - charts: reference/charts.md
          - widgets: reference/widgets.md
          - simulation: reference/simulation.md
          - Errors: reference/errors.md
  - Contributing:
      - Architecture: architecture.md
      - Tests: contributing/tests.md
      - Writing: contributing/writing.md
      - Add a chapter: contributing/chapter.md
      - Add an incident: contributing/incident.md
      - Add a challenge: contributing/challenge.md
      - Add a message: contributing/message.md
      - Diagnosis: contributing/diagnosis.md
      - The JupyterLab extension: contributing/extension.md
      - Slides, book and documentation: contributing/publishing.md
      - Update the dependencies: contributing/locks.md
      - Make a release: contributing/release.md

theme:
  name: material
  font: false  # the default fonts come from Google
  features: [content.code.copy, navigation.sections, navigation.expand]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      toggle: {icon: material/weather-night, name: Switch to dark mode}
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      toggle: {icon: material/weather-sunny, name: Switch to light mode}

extra_css: [assets/site.css]

markdown_extensions:
  - md_in_html
  - pymdownx.superfences
  - toc: {permalink: true, toc_depth: 3}

plugins:
  - search
  - mkdocstrings:
      handlers:
        python:
          options:
            docstring_style: google
            docstring_section_style: list
            filters: ["!^_"]
            members_order: source
            merge_init_into_class: true
            separate_signature: true
            show_root_heading: true
            show_root_full_path: false
            show_signature_annotations: true
            show_source: false
