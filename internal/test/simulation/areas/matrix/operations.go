package matrix

// operation is something that a user does to the app or to its node. It begins when the first release serves, and must
// check its own result.
type operation struct {
	name string
	do   func(*trial)
	// needsThreeManagers replaces the usual cluster of one manager and one worker.
	needsThreeManagers bool
	// needs names the settings that all cells of the operation have.
	needs []string
	// prepare, if set, changes the project after its settings.
	prepare func(*project)
}

var operations = []operation{
	{name: "deploy", do: deployUnchanged},
	{name: "fail", do: deployBadRelease},
	{name: "cancel", do: cancelDeployment},
	{name: "rollback", do: rollBack},
	{name: "rollback-with-data", do: rollBackWithData},
	{name: "second-writer", do: addSecondWriter, needs: []string{"volume"}},
	{name: "run", do: runLike},
	{name: "compose-run", do: composeRun},
	{name: "down-up", do: downAndUp},
	{name: "preview", do: preview},
	{name: "preview-with-data", do: previewWithData},
	{name: "preview-branch", do: previewBranch, needs: []string{"git"}},
	{name: "wait-for-check", do: waitForCheck, needs: []string{"git"}},
	{name: "promote", do: promote, needs: []string{"build"}},
	{name: "drain", do: drain},
	{name: "failover", do: failOver, needsThreeManagers: true},
	{name: "shutdown", do: shutDown, needsThreeManagers: true},
	{name: "stop-engine", do: stopEngine, needsThreeManagers: true},
	{name: "forecast", do: loseWorstNode, needsThreeManagers: true},
	{name: "restore-state", do: restoreState},
	{name: "restore-volume", do: restoreVolume},
	{name: "restore-stack", do: restoreStack},
	{name: "restore-copy", do: restoreCopy},
	{name: "restore-everything", do: restoreEverything},
}
