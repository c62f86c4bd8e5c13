# Python's locks depend on each other, so workflows/updates.yaml renews them together.
version: 2
updates:
  - package-ecosystem: github-actions
    directories: [/, /.github/actions/lab-host]
    schedule: {interval: weekly}
    groups:
      actions: {patterns: ["*"]}
