# Linters that find bugs, or keep the house style. Each exception has its reason.
version: "2"
run:
  timeout: 90m # CI runs them at the lowest priority, so they can wait for most of its time
linters:
  default: none
  enable:
    - errcheck
    - errorlint
    - govet
    - ineffassign
    - staticcheck
    - unused
    - revive
    - sloglint
    - depguard
    - forbidigo
    - bodyclose
    - copyloopvar
    - durationcheck
    - misspell
    - nilerr
    - unconvert
    - usestdlibvars
    - wastedassign
  settings:
    errcheck:
      exclude-functions:
        # Writing to a terminal or to a response: there is nobody left to tell.
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
        - (net/http.ResponseWriter).Write
    revive:
      rules:
        - name: exported
        - name: package-comments
        - name: error-naming
        - name: error-strings
        - name: receiver-naming
        - name: var-naming
        - name: unexported-return
        - name: increment-decrement
        - name: indent-error-flow
        - name: superfluous-else
        - name: context-as-argument
        - name: blank-imports
    sloglint:
      no-global: all
      static-msg: true
    forbidigo:
      forbid:
        - pattern: ^synctest\.Test$
          msg: use testkit.Bubble, or the race detector crashes now and then
    depguard:
      rules:
        relay:
          files: ["$all"]
          deny:
            - pkg: github.com/asynkron/protoactor-go/remote
              desc: an unbounded writer queue, and whole batches lost over 4 MiB (ADR 0003)
            - pkg: github.com/asynkron/protoactor-go/cluster
              desc: a momentary false leave blocks a member for ever (ADR 0003)
            - pkg: github.com/pkg/errors
              desc: the standard library wraps errors
            - pkg: io/ioutil
              desc: deprecated
  exclusions:
    rules:
      # A test's helpers need no prose, and closing in a test is checked by goleak.
      - path: _test\.go|storage/internal/disktest/
        linters: [revive, errcheck]
      # Its names are exported only for the other layers of actors/repository, and are no API.
      - path: actors/repository/internal/state/
        linters: [revive]
        text: "^(exported|unexported-return):"
      # The one place that starts a bubble.
      - path: internal/testkit/bubble\.go
        linters: [forbidigo]
      # Closing what was only read can't lose anything.
      - linters: [errcheck]
        source: "defer .*\\.Close\\(\\)"
formatters:
  enable: [gofumpt, gci]
  settings:
    gci:
      sections: [standard, default, "prefix(github.com/waystation/waystation)"]
    gofumpt:
      module-path: github.com/waystation/waystation
