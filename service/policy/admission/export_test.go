package admission

// These variables export unexported names to the external test package.
var (
	UnusedVerdicts = unusedVerdicts
	VerdictAge     = verdictAge
)
