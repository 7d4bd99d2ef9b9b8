# A deployment makes the restore point that its project demands.
cluster managers=1 workers=1
ledger-deploy version=1 pinned=true must-succeed=true
+3s crash-point
ledger-deploy version=2 pinned=true points=always
complete-command
