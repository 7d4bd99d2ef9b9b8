# The labels and commands of services.
seed 1
cluster managers=1 workers=1
try-cluster-settings allow-privileged=true
service-special name=special image=web:1 shoal.privileged=true shoal.host-namespaces=pid detach=true
service-special name=special image=web:1 shoal.devices=/dev/null detach=true
service-special name=special image=web:1 shoal.gpus=all detach=true
service-special name=special image=web:1 shoal.network-mode=none detach=true
service-special name=special image=web:1 shoal.runtime=runc detach=true

service-create name=web1 image=web:1 replicas=2 shoal.http=web1.test shoal.start-timeout=10s shoal.revision=v1 shoal.allow-from=any:80
service-inspect name=web1
service-before name=web1 shoal.before="simulate kind=job run=2s" shoal.before.timeout=6s shoal.before.entrypoint=/usr/bin/env
service-rollback name=web1 to=1
service-canary name=web1 image=web:2 canary=50% after=2s then=promote
service-canary name=web1 image=web:3 canary=50% after=20s canary-for=15s canary-errors=5% canary-latency=500ms
one-off name=web1 run=1s
service-stop name=web1 for=1s
service-remove name=web1

# The drain leaves all tasks on h1, so the rebalancing has a task to move.
service-create name=web2 image=web:1 replicas=2 port=8100 shoal.host-ip=127.0.0.1 shoal.ready=start shoal.stay=true shoal.prefer=node.labels.zone
node-drain host=h2 for=1s
+2s rebalance
service-follow name=web2 follow=^1.0 push=web
+5s service-remove name=web2

service-create name=site1 image=web:1 port=8103 on=h2
service-release name=site1 image=crash:2 update-order=start-first update-failure-action=rollback
node-offline name=site1 for=8s
node-lag name=site1 for=2s &
service-stop name=site1 for=1s
service-remove name=site1

service-create name=single1 image=web:1 shoal.exclusive=true shoal.exclusive.lease=4s port=8101 shoal.proxy-protocol=v2 limit-memory=256m shoal.memory-swap=64m shoal.memory-swappiness=10
service-remove name=single1
service-create name=cron1 image=job:1 mode=replicated-job schedule="@every 10s" shoal.schedule.overlap=replace shoal.schedule.deadline=15s shoal.schedule.timezone=Europe/Berlin
job-run name=cron1
service-remove name=cron1

service-create name=sleepy1 image=web:1 shoal.autoscale=0-2 shoal.idle=10s shoal.wake.except=192.0.2.7 port=8102
service-create name=auto1 image=web:1 shoal.autoscale=1-3 shoal.autoscale.cooldown=10s shoal.autoscale.cpu=50% shoal.autoscale.memory=80%
service-create name=auto2 image=web:1 shoal.autoscale=1-3 shoal.autoscale.connections=3 shoal.autoscale.schedule="00:00-12:00 2-3; 2-4" detach=true
service-load name=auto1 cpus=2 for=25s
service-wake name=sleepy1 host=h1
