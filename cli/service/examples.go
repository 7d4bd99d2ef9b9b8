package service

import "github.com/shoal-cluster/shoal/cli/command"

// These examples appear in the help and the man pages.
var (
	execExamples = []command.Example{
		{Purpose: "Open a shell in a task of a service", Command: "shoal exec -it web sh"},
		{Purpose: "Run a command in the second replica", Command: "shoal exec web.2 -- cat /etc/hosts"},
	}
	explainExamples = []command.Example{
		{Purpose: "Find out why a service is not running", Command: "shoal explain web"},
	}
	historyExamples = []command.Example{
		{Purpose: "Show what each revision changed", Command: "shoal service history web"},
	}
	oneOffExamples = []command.Example{
		{Purpose: "Run a migration with the settings of a service", Command: "shoal run --like web -- ./manage.py migrate"},
		{Purpose: "Dump a database to a local file", Command: "shoal run --like db -- pg_dump -h db shop > shop.sql"},
	}
	runJobExamples = []command.Example{
		{Purpose: "Run a scheduled job now", Command: "shoal service run backup"},
	}
	runsExamples = []command.Example{
		{Purpose: "Show the results of the recent runs", Command: "shoal service runs backup"},
	}
	createExamples = []command.Example{
		{Purpose: "Run three replicas behind port 8080 of every node", Command: "shoal service create --name web --replicas 3 -p 8080:80 nginx"},
		{Purpose: "Serve a domain with automatic HTTPS", Command: "shoal service create --name app --http app.example.com nginx"},
		{Purpose: "Keep data in a volume", Command: "shoal service create --name cache --mount src=cache,dst=/data redis"},
		{Purpose: "Run a job every night at 3:30", Command: "shoal service create --name backup --mode replicated-job --schedule '30 3 * * *' acme/backup"},
	}
	inspectExamples = []command.Example{
		{Purpose: "Show a summary of a service", Command: "shoal service inspect --pretty web"},
		{Purpose: "Print the published ports of a service", Command: "shoal service inspect -f '{{json .Endpoint.Ports}}' web"},
	}
	serviceLogsExamples = []command.Example{
		{Purpose: "Follow the output, starting with the last 50 lines", Command: "shoal service logs --follow --tail 50 web"},
		{Purpose: "Show the HTTP requests of the last ten minutes", Command: "shoal service logs --access --since 10m web"},
	}
	listExamples = []command.Example{
		{Purpose: "List the services whose name starts with shop", Command: "shoal service ls --filter name=shop"},
		{Purpose: "Print the number of running tasks for a script", Command: "shoal service ls --format '{{.Name}} {{.Raw.RunningTasks}}'"},
	}
	tasksExamples = []command.Example{
		{Purpose: "List current and earlier tasks with their errors", Command: "shoal service ps web"},
		{Purpose: "List only the tasks that should be running", Command: "shoal service ps --filter desired-state=running web"},
	}
	removeExamples = []command.Example{
		{Purpose: "Remove two services", Command: "shoal service rm web worker"},
	}
	rollbackExamples = []command.Example{
		{Purpose: "Undo the last update", Command: "shoal service rollback web"},
		{Purpose: `Return to a revision from "shoal service history"`, Command: "shoal service rollback --to 3 web"},
	}
	startStopExamples = map[string][]command.Example{
		"restart": {{Purpose: "Replace the tasks in a rolling update", Command: "shoal service restart web"}},
		"start":   {{Purpose: "Start two services with their previous number of replicas", Command: "shoal service start web worker"}},
		"stop":    {{Purpose: "Stop two services without removing them", Command: "shoal service stop web worker"}},
	}
	scaleExamples = []command.Example{
		{Purpose: "Set the replicas of two services", Command: "shoal service scale web=5 worker=2"},
	}
	updateExamples = []command.Example{
		{Purpose: "Roll out a new image", Command: "shoal service update --image acme/web:v2 web"},
		{Purpose: "Set a variable and a memory limit", Command: "shoal service update --env-add LOG=debug --limit-memory 512M web"},
		{Purpose: "Send a tenth of the requests to a canary", Command: "shoal service update --canary 10% --image acme/web:v2 web"},
		{Purpose: "Roll out the canary's changes", Command: "shoal service update --promote web"},
	}
)
