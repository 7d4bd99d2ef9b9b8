# The verification of a backup restores a temporary copy of a stack, and removes it.
cluster managers=1 workers=1
vault-deploy files=h2
+2s full-backup must-succeed=true
+3s crash-point
full-backup-verify
complete-command
