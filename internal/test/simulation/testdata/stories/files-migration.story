# Project files that were stored in the form of 0.4.0 move to the content store after the upgrade. Another node then needs them.
seed 1
cluster managers=3 workers=1
+0s release-old
+0s files-owner-deploy service=tool writes=never
+0s cluster-upgrade pause=0s
+5s node-drain host=runs:red-files_tool
