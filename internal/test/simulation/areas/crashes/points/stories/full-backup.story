# A backup of everything replaces an earlier one. A copy of the stack then shows that it has the data.
cluster managers=1 workers=1
vault-deploy files=h2
+2s full-backup must-succeed=true
+2s crash-point
full-backup every=1d
complete-command
+2s vault-restore copy=true
complete-command
