# A task that was replaced during an outage first wrote to its project files while it stopped. Its replacement on another
# node then counted as a second writer of these files, and was stopped before the next task ran.
seed 701266466
cluster managers=1 workers=2
+0s service-create name=web1 image=web:1 replicas=1 update-order=stop-first update-failure-action=rollback shoal.revision=v2 config=app-config
+0s token-create token=regions with=device
+0s files-token-deploy token=regions service=app writes=stop
+1s reboot-without-quorum host=runs:web1 after=1.892s
