name: Bug report
description: Something does not work as the manual says. Report a vulnerability in private instead.
body:
  - type: textarea
    attributes:
      label: What happened?
      description: The command, its output, and what you expected. Leave out passwords, keys and data.
    validations:
      required: true
  - type: textarea
    attributes:
      label: Your set
      description: The output of `./inv --version` and `./inv status`, and the servers' distribution.
      render: text
