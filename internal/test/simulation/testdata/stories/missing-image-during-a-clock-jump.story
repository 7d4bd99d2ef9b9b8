# A wrong clock changes only the time stamps of commits, so each new task seems to be from before a clock change, and
# restarts without a delay. With a missing image, that took no virtual time, and the story never ended.
seed 412643914
cluster managers=1 workers=0
+0s service-create name=site1 image=web:1 replicas=1
+0s service-release name=site1 app=ready=1s image=missing:4 update-order=stop-first update-failure-action=pause
+0s service-scale name=site1 replicas=2
+800ms clock-jump host=leader for=5s by=1h15m13.4s
