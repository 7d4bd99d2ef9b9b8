# A running stack with data on two nodes returns to a backup.
cluster managers=1 workers=1
vault-deploy files=h2
+2s full-backup must-succeed=true
+3s crash-point
vault-restore
complete-command
