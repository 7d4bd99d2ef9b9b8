package console

import "github.com/shoal-cluster/shoal/service/rollout/manage"

// serviceActions returns the buttons of a service's page.
func serviceActions() map[string]action {
	const update = "update service"
	return map[string]action{
		"scale": {
			needs: update, label: "Scale", command: "service scale {service}={replicas}", run: scaleService,
			title: "Scale {service} to {replicas}?", plan: planScale,
		},
		"start": {needs: update, label: "Start", command: "service start {service}", run: changeState(manage.Client.Start), style: primary},
		"run":   {needs: update, label: "Run now", command: "service run {service}", run: runJob, style: primary},
		"restart": {
			needs: update, label: "Restart", command: "service restart {service}", run: changeState(manage.Client.Restart),
			title: "Restart {service}?", ask: "All tasks are replaced. Files that are not in a volume are lost.",
		},
		"rollback": {
			needs: update, label: "Roll back", command: "service rollback {service}", run: rollBack, plan: planServiceRollback,
			title: "Roll back {service}?", ask: "The service returns to its settings before the last change. Volumes keep their data.",
		},
		"return": {
			needs: update, label: "Roll back to this revision", command: "service rollback --to {revision} {service}", run: rollBackTo,
			plan:  planRevisionRollback,
			title: "Roll back {service} to revision {revision}?", ask: "The number of replicas and the data in volumes do not change.",
		},
		"stop": {
			needs: update, label: "Stop", command: "service stop {service}", run: changeState(manage.Client.Stop), style: danger,
			title: "Stop {service}?", ask: "All tasks stop, and the service is unavailable until you start it. Volumes are kept.",
		},
		"promote": {
			needs: update, label: "Promote", command: "service update --promote {service}", run: promoteCanary, style: primary,
			title: "Promote the canary of {service}?", ask: "All tasks are updated to the canary's version. Then the canary is removed.",
		},
		"abort": {
			needs: update, label: "Abort", command: "service update --abort {service}", run: abortCanary, style: danger,
			title: "Abort the canary of {service}?", ask: "The canary is removed, and its clients return to the current version.",
		},
		"remove": {
			needs: "remove service", label: "Remove", command: "service rm {service}", run: removeService, style: danger, next: "./",
			title: "Remove {service}?", ask: "Removing the service cannot be undone: its revisions are deleted too. Volumes are kept.",
		},
	}
}
