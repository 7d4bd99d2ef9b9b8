# On the clone of a locked manager, "swarm unlock" waited 20 s for raft, which never starts there, and blocked "swarm leave" meanwhile.
seed 1
cluster managers=1 workers=0
+0s autolock set=on
+2s host-clone host=leader boot=1s join=true
