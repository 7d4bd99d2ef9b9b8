# The clone of a manager that had just been restored was not refused, because its host record did not have the manager's new address yet.
seed 130
cluster managers=1 workers=1
+0s cluster-backup
+2s cluster-restore managers=running
+0s host-clone host=leader boot=1s
