package stack

import "github.com/shoal-cluster/shoal/cli/command"

// These examples appear in the help and the man pages.
var (
	folderExamples = []command.Example{
		{Purpose: "Build this folder and serve it at a domain", Command: "shoal deploy --http app.example.com ."},
		{Purpose: "Build another folder and publish a port", Command: "shoal deploy --name api --publish 8080:80 ./api"},
	}
	downExamples = []command.Example{
		{Purpose: "Remove the project and keep its volumes", Command: "shoal down"},
		{Purpose: "Also move the volumes to the trash", Command: "shoal down --volumes"},
	}
	configExamples = []command.Example{
		{Purpose: "Print the result of merging two files", Command: "shoal stack config -c stack.yml -c prod.yml"},
		{Purpose: "List the variables of a stack file", Command: "shoal stack config -c stack.yml --variables"},
	}
	publishExamples = []command.Example{
		{Purpose: "Publish a stack file with a version", Command: "shoal stack publish -c stack.yml registry.example.com/shop:1.2"},
	}
	stackStatusExamples = []command.Example{
		{Purpose: "Show the status of a stack", Command: "shoal stack status shop"},
	}
	unfollowExamples = []command.Example{
		{Purpose: "Stop deploying new commits", Command: "shoal stack unfollow shop"},
	}
	quotaSetExamples = []command.Example{
		{Purpose: "Limit the resources of a stack", Command: "shoal quota set shop --cpus 8 --memory 16G --tasks 100"},
		{Purpose: "Remove one limit and keep the others", Command: "shoal quota set shop --tasks 0"},
	}
	quotaListExamples = []command.Example{
		{Purpose: "Compare the usage of each stack with its limits", Command: "shoal quota ls"},
	}
	quotaInspectExamples = []command.Example{
		{Purpose: "Show what each service of a stack uses", Command: "shoal quota inspect shop"},
	}
	quotaRemoveExamples = []command.Example{
		{Purpose: "Remove all limits of a stack", Command: "shoal quota rm shop"},
	}
	historyExamples = []command.Example{
		{Purpose: "Show who deployed what, and when", Command: "shoal stack history shop"},
	}
	deploymentsExamples = []command.Example{
		{Purpose: "Show how the last deployments have ended", Command: "shoal stack deployments shop"},
	}
	watchExamples = []command.Example{
		{Purpose: "Attach to the running deployment, or read the log of the last one", Command: "shoal stack watch shop"},
	}
	cancelExamples = []command.Example{
		{Purpose: "Stop a deployment, and revert its changes", Command: "shoal stack cancel shop"},
	}
	rollbackExamples = []command.Example{
		{Purpose: "Undo the last deployment", Command: "shoal stack rollback shop"},
		{Purpose: `Return to a release from "shoal stack history"`, Command: "shoal stack rollback --to 3 shop"},
		{Purpose: "Undo a bad migration, together with its data", Command: "shoal stack rollback --with-data shop"},
	}
	allowExamples = []command.Example{
		{Purpose: "Serve a preview environment that has real data at its own hosts", Command: "shoal stack allow shop--pr-42 routes"},
	}
	deployExamples = []command.Example{
		{Purpose: "Deploy a stack file", Command: "shoal stack deploy -c stack.yml shop"},
		{Purpose: "Deploy the stack file of every new commit of a branch", Command: "shoal stack deploy --git https://github.com/acme/shop --ref main shop"},
		{Purpose: "Create a preview environment for three days", Command: "shoal stack deploy -c stack.yml --preview pr-42 --ttl 3d shop"},
	}
	listExamples = []command.Example{
		{Purpose: "List all stacks", Command: "shoal stack ls"},
		{Purpose: "List the stacks of two clusters", Command: "shoal --context staging,prod stack ls"},
	}
	planExamples = []command.Example{
		{Purpose: "Review the changes before deploying", Command: "shoal stack plan -c stack.yml shop"},
	}
	tasksExamples = []command.Example{
		{Purpose: "List the tasks of a stack with their errors", Command: "shoal stack ps shop"},
	}
	removeExamples = []command.Example{
		{Purpose: "Remove a stack and keep its volumes", Command: "shoal stack rm shop"},
	}
	servicesExamples = []command.Example{
		{Purpose: "List the services of a stack with their replicas", Command: "shoal stack services shop"},
	}
	upExamples = []command.Example{
		{Purpose: "Deploy compose.yaml from this folder", Command: "shoal up"},
		{Purpose: "Show what would change", Command: "shoal up --dry-run"},
		{Purpose: "Deploy one service without its dependencies", Command: "shoal up --no-deps web"},
		{Purpose: "Deploy every new commit of a repository", Command: "shoal up --git https://github.com/acme/shop"},
	}
)
