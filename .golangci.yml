# "make lint" runs the enabled linters on all code, and errcheck and errorlint on new code.
version: "2"
run:
  build-tags: [vm]
linters:
  default: none
  enable: [govet, staticcheck, unused]
  settings:
    staticcheck:
      # These are the defaults of the staticcheck command.
      checks: [all, -QF*, -SA9003, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022, -ST1023]
  exclusions:
    presets: [std-error-handling] # Close, Flush, Print and os.Remove
formatters:
  enable: [gofumpt]
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
