package hook

import "github.com/shoal-cluster/shoal/cli/command"

// These examples appear in the help and the man pages.
var (
	createExamples = []command.Example{
		{Purpose: "Create a webhook that updates a service", Command: "shoal hook create --service web"},
		{Purpose: "Create a webhook for a stack that deploys from git", Command: "shoal hook create --stack shop"},
	}
	listExamples = []command.Example{
		{Purpose: "List the webhooks with their complete URLs", Command: "shoal hook ls --no-trunc"},
	}
	rotateExamples = []command.Example{
		{Purpose: "Replace a secret that has leaked", Command: "shoal hook rotate web"},
	}
	removeExamples = []command.Example{
		{Purpose: "Remove a webhook", Command: "shoal hook rm web"},
	}
)
