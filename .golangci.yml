version: "2"

run:
  build-tags: [browser]

issues: # all of them, always
  max-issues-per-linter: 0
  max-same-issues: 0

# Few linters, each for a reason.
linters:
  default: none
  enable:
    - depguard # one home for each heavy library; supervisor/arch_test.go checks the rest
    - errcheck # a swallowed error is lost data
    - errorlint # errors are wrapped, and asked with Is and As
    - exhaustive # a new desired state of a member must be handled everywhere
    - forbidigo # no clock, randomness or environment where the log is applied
    - govet # what the compiler could have said
    - ineffassign # an unread assignment is a forgotten check
    - misspell # in text that users read
    - sloglint # constant messages, key and value pairs, the same keys everywhere
    - staticcheck # bugs by pattern
    - unparam # unused parameters and results
    - unused # dead code
  settings:
    depguard:
      rules:
        libraries:
          list-mode: lax
          files: ["!$test"]
          deny:
            - pkg: github.com/stretchr/testify
              desc: tests do without an assertion library
            - pkg: io/ioutil
              desc: os and io have it all
            - pkg: math/rand$
              desc: math/rand/v2
    errcheck:
      exclude-functions:
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
        - (io.Closer).Close
        - (*os.File).Close
        - (net.Conn).Close
        - (net.Listener).Close
        - (net.Conn).SetDeadline
        - (net.Conn).SetReadDeadline
        - (net.Conn).SetWriteDeadline
        - (*os.File).SetReadDeadline
        - (*net.UnixConn).SetDeadline
        - (*net.UnixConn).SetReadDeadline
    errorlint:
      errorf: false # %v hides on purpose what no caller may depend on
    exhaustive:
      default-signifies-exhaustive: true
      ignore-types: ^(reflect|github\.com/.*|go\.yaml\.in/.*)\. # libraries add cases as they like
    forbidigo:
      analyze-types: true
      forbid:
        - pattern: ^time\.(Now|Since|Until|Sleep|After|Tick|NewTimer|NewTicker)$
          msg: time comes from the log entry or the caller
        - pattern: ^os\.
          msg: pure packages do not ask the host
        - pattern: ^rand\.
          msg: pure packages do not roll dice
    govet:
      enable-all: true
      disable: [fieldalignment, shadow]
    sloglint:
      no-mixed-args: true
      static-msg: true
      key-naming-case: camel
    staticcheck:
      checks: [all, -ST1000, -ST1005, -ST1016, -ST1020, -ST1021, -ST1022, -ST1023, -QF1001, -QF1002, -QF1008, -QF1011]
  exclusions:
    generated: strict
    presets: [std-error-handling]
    rules:
      # The purity rules are for these packages only.
      - path-except: ^(raftstore/(clustertime|state)|supervisor/(core/plan|spec|agent/reconcile|programs/dbmanager/catalog))/
        linters: [forbidigo]
      - path: _test\.go$
        linters: [forbidigo, unparam, misspell]
      # A test may wait for an end without asking how it came.
      - path: _test\.go$
        linters: [errcheck]
        text: Error return value is not checked
      # Adapters pass on what libraries log.
      - path: (^|/)log\.go$
        linters: [sloglint]
formatters:
  enable: [gofumpt, goimports]
  settings:
    gofumpt:
      module-path: supd
    goimports:
      local-prefixes: [supd]
