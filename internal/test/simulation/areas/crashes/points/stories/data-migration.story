# After the upgrade of the last node, the leader converts the releases and the project files that 0.4.0 has stored.
cluster managers=3 workers=0
release-old
files-owner-deploy service=tool writes=never
files-owner-deploy service=tool writes=never
cluster-upgrade pause=0s hosts=2
crash-point
cluster-upgrade pause=0s
