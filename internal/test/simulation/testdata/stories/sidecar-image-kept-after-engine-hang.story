# In some replays, the last deployment cannot look up images just after the engine has hung, and keeps a broken image.
seed 7201061
cluster managers=1 workers=0
+0s db-create name=db1 volume=data1 large=true
+7.4s wait
+0s group-deploy global=true vpn=1 app=1 order=start-first failure=pause
+0s apart-deploy version=2 order=stop-first
+0s env-up
+600ms group-update name=pod_vpn image=crash:1
+0s engine-hang host=leader for=27.2s after=2.161s &
+2.1s env-rollback value=green clean=false
+500ms daemon-pause host=h1 for=100ms &
+0s volume-backup volume=data1
+4.7s backup-rm volume=data1
+2.7s env-rollback value=green clean=false
+0s apart-deploy version=1 order=start-first
+0s group-update name=pod_proxy image=web:5 &
