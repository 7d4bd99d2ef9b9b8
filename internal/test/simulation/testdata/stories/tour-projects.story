# A Compose project goes through every kind of mount. With each kind, it is updated, renamed and cut off.
seed 1
cluster managers=1 workers=2
+2s project-mount kind=path agree=true remove-orphans=true must-succeed=true
+2s project-toggle-reader remove-orphans=true must-succeed=true
project-outage for=8s
+8s project-rename-service must-succeed=true
+2s project-rename-data must-succeed=true
+2s project-switch-checkout down=true
+2s project-switch-checkout must-succeed=true
+2s project-update must-succeed=true
+2s project-mount kind=files agree=true remove-orphans=true must-succeed=true
+2s project-toggle-reader remove-orphans=true must-succeed=true
project-outage for=8s
+8s project-rename-service must-succeed=true
+2s project-rename-data must-succeed=true
+2s project-switch-checkout down=true
+2s project-switch-checkout must-succeed=true
+2s project-update must-succeed=true
+2s project-mount kind=volume agree=true remove-orphans=true must-succeed=true
+2s project-toggle-reader remove-orphans=true must-succeed=true
project-outage for=8s
+8s project-rename-service must-succeed=true
+2s project-rename-data must-succeed=true
+2s project-switch-checkout down=true
+2s project-switch-checkout must-succeed=true
+2s project-update must-succeed=true
+2s project-mount kind=anonymous agree=true remove-orphans=true must-succeed=true
+2s project-toggle-reader remove-orphans=true must-succeed=true
project-outage for=8s
+8s project-rename-service must-succeed=true
+2s project-rename-data must-succeed=true
+2s project-switch-checkout down=true
+2s project-switch-checkout must-succeed=true
+2s project-update must-succeed=true
+2s project-mount kind=bound agree=true remove-orphans=true must-succeed=true
+2s project-toggle-reader remove-orphans=true must-succeed=true
project-outage for=8s
+8s project-rename-service must-succeed=true
+2s project-rename-data must-succeed=true
+2s project-switch-checkout down=true
+2s project-switch-checkout must-succeed=true
+2s project-update must-succeed=true
+2s project-mount kind=directory agree=true remove-orphans=true must-succeed=true
+2s project-toggle-reader remove-orphans=true must-succeed=true
project-outage for=8s
+8s project-rename-service must-succeed=true
+2s project-rename-data must-succeed=true
+2s project-switch-checkout down=true
+2s project-switch-checkout must-succeed=true
+2s project-update must-succeed=true
