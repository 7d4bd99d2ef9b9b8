# A continuous backup stores changes, a new state and moments. The checker "moments" then restores all of them.
cluster managers=1 workers=1
journal-deploy name=shop on=h2
moments-start span=1h
+15s crash-point
moments-change-state
complete-command
