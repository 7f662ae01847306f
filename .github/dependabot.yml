version: 2
updates:
  # bench follows the root module, so both change in one pull request.
  - package-ecosystem: gomod
    directories: [/, /bench]
    schedule: {interval: weekly}
    groups:
      go: {patterns: ["*"], update-types: [minor, patch]}
  # After an update of a library that the console embeds, run "make vendor-js".
  - package-ecosystem: npm
    directory: /tools/js
    schedule: {interval: monthly}
    groups:
      javascript: {patterns: ["*"]}
  - package-ecosystem: github-actions
    directories: [/, /.github/actions/setup]
    schedule: {interval: monthly}
  - package-ecosystem: docker
    directory: /deploy
    schedule: {interval: monthly}
