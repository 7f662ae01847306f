# Each linter here has found, or would find, a real mistake in code of this kind.
version: "2"

linters:
  default: standard # errcheck, govet, ineffassign, staticcheck, unused
  enable:
    - asasalint # a slice passed whole to a variadic any
    - bidichk # characters that make code read otherwise than it runs
    - bodyclose # a response body left open holds its connection
    - copyloopvar
    - depguard
    - durationcheck # a duration times a duration
    - errorlint # errors are found with errors.As, never by == or by text
    - forbidigo
    - gosec
    - intrange
    - misspell
    - nilerr # an error seen and dropped
    - noctx # a request without a context
    - nolintlint # every exception says why
    - predeclared
    - revive
    - unconvert
    - unparam
    - usestdlibvars
  settings:
    depguard:
      rules:
        one-way-out:
          list-mode: lax
          files: ["!$test", "!**/egress/**", "!**/mcptest/**"]
          deny:
            - pkg: log$
              desc: logs are written with zap
            - pkg: github.com/pkg/errors
              desc: failures are types of package failure
            - pkg: github.com/stretchr/testify
              desc: use plain comparisons and t.Errorf
    errcheck:
      exclude-functions: [fmt.Fprint, fmt.Fprintf, fmt.Fprintln]
    forbidigo:
      analyze-types: true
      forbid:
        - pattern: ^http\.(DefaultClient|DefaultTransport|Get|Head|Post|PostForm)$
          msg: every socket passes package egress
        - pattern: ^fmt\.Print(f|ln)?$
          msg: standard output is for results; use the command's writer
    gosec:
      excludes:
        - G101 # sees credentials in every name with "credential" in it
        - G104 # errcheck's matter
        - G304 # paths come from the operator
        - G404 # jitter needs no secrecy
    govet:
      enable: [nilness, unusedwrite]
    nolintlint:
      require-explanation: true
      require-specific: true
    revive:
      rules:
        - name: context-as-argument
        - name: context-keys-type
        - name: dot-imports
        - name: error-naming
        - name: error-return
        - name: exported
          arguments: [disableStutteringCheck]
        - name: increment-decrement
        - name: indent-error-flow
        - name: package-comments
        - name: range
        - name: receiver-naming
        - name: redefines-builtin-id
        - name: superfluous-else
        - name: time-naming
        - name: unreachable-code
        - name: var-declaration
    staticcheck:
      checks: [all, -ST1000, -ST1005, -QF1001, -QF1008]
  exclusions:
    generated: strict
    rules:
      # Tests write files, start servers and talk to them without ceremony.
      - path: _test\.go$|^mcptest/|^test/|^cmd/test/|^bench/|^internal/testutil/(browser|everything|harness|inspector|npm|oidcprovider|typescript)/|/postgrestest/|/etcdtest/|/membershiptest/
        linters: [bodyclose, errcheck, errorlint, forbidigo, gosec, noctx, unparam, usestdlibvars]
      # The tests name the files and environments that this helper reads and creates.
      - path: ^internal/testutil/venv/
        text: "G703"
        linters: [gosec]
      # The operator chooses a database's path, also through the environment.
      - path: ^internal/storage/sqlitefile/
        text: "G703"
        linters: [gosec]
      # A response goes from function to function there, which the linter cannot
      # follow; the tests count what stays open.
      - path: ^internal/mcp/mcpwire/
        linters: [bodyclose]

formatters:
  enable: [gofmt, goimports]
  settings:
    goimports:
      local-prefixes: [github.com/psych-systems/psych-go]

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
