# Moments go on across a move, a change of leaders, a failover and an outage of the target. A lost node delays no other stack.
seed 1
cluster managers=3 workers=1
journal-deploy name=shop ha=true not-on=h4
journal-deploy name=blog on=h4
moments-start span=1h
+20s volume-move volume=shop_data all=true
+15s daemon-kill host=leader for=5s
+25s moments-mark as=calm
home-lost volume=blog_data for=45s &
+40s moments-gap name=blog why=h4
moments-check name=shop since=calm
+20s moments-outage for=60s &
+30s moments-mark as=outage
+25s moments-gap name=shop why=target
+45s moments-restore name=shop at=outage gap=true
home-lost volume=shop_data for=40s
+20s moments-restore name=shop at=calm
