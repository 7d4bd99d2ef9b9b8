package releaseapi

// What the leader does, for tests that step it.
var (
	CheckStack      = checkStack
	CollectPreviews = collectPreviews
)
