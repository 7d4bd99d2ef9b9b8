package releaseapi

type DueStacks = dueStacks

// What the leader does, for tests that step it.
var (
	Note            = dueStacks.note
	CheckStack      = checkStack
	CollectPreviews = collectPreviews
)
