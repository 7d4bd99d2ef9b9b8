# What a token's tasks write to project files never reaches a task with more privileges.
seed 1
cluster managers=1 workers=1
token-create token=regions

# The token cannot add a writer beside a privileged reader.
files-owner-deploy service=tool writes=never with=capability
files-token-deploy token=regions service=app writes=start
files-remove

# The token's task writes only while its privileged replacement is already waiting.
+15s files-token-deploy token=regions service=app writes=stop
files-owner-deploy service=app writes=start with=bind

# The owner and the token take turns, and the files outlive the stack.
files-owner-deploy service=app writes=start
+15s files-token-deploy token=regions service=app writes=start
files-owner-deploy service=app writes=start
files-remove
+15s files-owner-deploy service=app writes=never with=bind
