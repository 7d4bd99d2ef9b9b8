# A generated story with the theme services. It is stored, because the story of a seed changes with every new action.
seed 1
cluster managers=3 workers=0
+0s api-clients
+0s service-create name=web1 image=web:1 replicas=2 update-order=stop-first port=8301 health=1s
+0s stack-deploy stack=site v=1 with=build
+600ms service-update name=site_web image=web:3
+4.5s service-update name=site_web image=web:2
+0s db-create name=store volume=stored
+4.7s wait
+0s host-lost host=worker remove=1.2s automatically=true then=replace
+100ms service-before name=store shoal.before="simulate kind=job run=2s" shoal.before.timeout=6s
+500ms data-dir-lost host=leader rejoin=7.3s
+200ms daemon-kill host=h1 for=15.7s &
+0s service-scale name=store replicas=1 &
+0s try-metrics
+800ms service-rollback name=web1 to=2 detach=true
+600ms service-canary name=web1 image=missing:3 canary=50% after=4.5s then=abort &
+0s service-remove name=web1
