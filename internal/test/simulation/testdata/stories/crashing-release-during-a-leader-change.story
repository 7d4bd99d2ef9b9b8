# The only old task was stopped for a new task that had already crashed, because the new leader did not know that yet.
seed 185
cluster managers=3 workers=0
+0s stack-deploy stack=site v=1 with=build
+20s stack-deploy stack=site v=3 set=2 with=build flaw=crash detach=true &
+0s partition hosts=leader for=1.2s only=in after=1.44s &
