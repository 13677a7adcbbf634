name: Bug report
description: A command, a chapter or a prediction is wrong.
labels: [bug]
body:
  - type: markdown
    attributes:
      value: Do not report a vulnerability here. SECURITY.md says how to report it privately.
  - type: textarea
    id: steps
    attributes:
      label: What did you do?
      description: The commands that you typed, or the chapter, its language and the cell.
    validations:
      required: true
  - type: textarea
    id: result
    attributes:
      label: What happened, and what did you expect?
      description: Paste the whole message. For the simulator, add your configuration without its passwords.
    validations:
      required: true
  - type: input
    id: version
    attributes:
      label: Version
      description: The output of `./workshop --version` and `git rev-parse --short HEAD`.
    validations:
      required: true
  - type: dropdown
    id: installation
    attributes:
      label: How do you run the workshop?
      options:
        - On Debian, with ./workshop
        - In a container (Docker or Podman)
        - With pip or conda
    validations:
      required: true
  - type: textarea
    id: doctor
    attributes:
      label: Output of ./workshop doctor and ./workshop status
      description: Not needed for the simulator.
      render: text
