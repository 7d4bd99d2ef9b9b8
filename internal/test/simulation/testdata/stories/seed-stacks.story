# A generated story with the theme stacks. It is stored, because the story of a seed changes with every new action.
seed 1
cluster managers=3 workers=0
+0s api-clients
+0s stack-deploy stack=proj v=1 with=before,build,config,route,secret
+0s stack-deploy stack=proj v=2 with=before,build,config,route,secret,worker flaw=missing flag=force-recreate
+200ms stack-image-push stack=proj v=2 flaw=missing
+1.3s partition hosts=leader for=10.3s from=h3 &
+200ms blip host=leader for=5.3s &
+100ms daemon-kill host=leader for=700ms &
+500ms disk-full host=h3 for=1.6s free=0
+200ms ca-rotate
+400ms stack-rm stack=proj volumes=true
