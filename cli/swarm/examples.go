package swarm

import "github.com/shoal-cluster/shoal/cli/command"

// These examples appear in the help and the man pages.
var (
	backupSaveExamples = []command.Example{
		{Purpose: "Back up everything, now and every day", Command: "shoal backup save --all --every 1d s3://example-backups/shoal"},
		{Purpose: "Also store all changes, to restore any moment", Command: "shoal backup save --all --every 1d --continuous s3://example-backups/shoal"},
		{Purpose: "Keep the moments for a week", Command: "shoal backup save --all --every 1d --continuous --keep-continuous 7d /mnt/backups"},
		{Purpose: "Choose which backups are kept", Command: "shoal backup save --all --keep-daily 14 --keep-monthly 12 /mnt/backups"},
		{Purpose: "Save only the cluster's state to a file", Command: "shoal backup save cluster.backup"},
	}
	backupListExamples = []command.Example{
		{Purpose: "Show the schedules and their last results", Command: "shoal backup ls"},
		{Purpose: "List the backups at a target", Command: "shoal backup ls /mnt/backups"},
	}
	backupInspectExamples = []command.Example{
		{Purpose: "Check that a backup is intact", Command: "shoal backup inspect cluster.backup"},
	}
	backupRestoreExamples = []command.Example{
		{Purpose: "Bring back everything on a new server", Command: "shoal backup restore s3://example-backups/shoal"},
		{Purpose: "Return one stack to the backup of two days ago", Command: "shoal backup restore --stack shop --at 2d --force /mnt/backups"},
		{Purpose: "Copy a stack as it was at one moment", Command: "shoal backup restore --stack shop --at '2027-01-05 14:32 +01:00' --as before /mnt/backups"},
		{Purpose: "Rehearse with an isolated copy", Command: "shoal backup restore --stack shop --as shop-test /mnt/backups"},
	}
	unlockExamples = []command.Example{
		{Purpose: "Enter the key on a manager that has restarted", Command: "shoal swarm unlock"},
	}
	unlockKeyExamples = []command.Example{
		{Purpose: "Show the unlock key", Command: "shoal swarm unlock-key"},
		{Purpose: "Rotate the unlock key", Command: "shoal swarm unlock-key --rotate"},
	}
	reconnectExamples = []command.Example{
		{Purpose: "Tell this node the new IP address of a manager", Command: "shoal swarm reconnect 203.0.113.20"},
	}
	caExamples = []command.Example{
		{Purpose: "Print the root certificate", Command: "shoal swarm ca"},
		{Purpose: "Rotate the root certificate while the cluster runs", Command: "shoal swarm ca --rotate"},
	}
	initExamples = []command.Example{
		{Purpose: "Create a cluster with this host as its manager", Command: "shoal swarm init"},
		{Purpose: "Choose the IP address that other nodes connect to", Command: "shoal swarm init --advertise-addr 192.0.2.11"},
		{Purpose: "Use WireGuard on a private IP address, too, so that nodes behind NAT can join", Command: "shoal swarm init --wireguard"},
	}
	joinExamples = []command.Example{
		{Purpose: `Join with the token from "shoal swarm join-token"`, Command: "shoal swarm join --token TOKEN 192.0.2.11:2377"},
	}
	joinTokenExamples = []command.Example{
		{Purpose: "Print the command that adds a worker", Command: "shoal swarm join-token worker"},
		{Purpose: "Create a token that expires and labels its nodes", Command: "shoal swarm join-token worker --ttl 24h --label pool=spot"},
	}
	leaveExamples = []command.Example{
		{Purpose: "Take this worker out of the cluster", Command: "shoal swarm leave"},
	}
	updateExamples = []command.Example{
		{Purpose: "Give the cluster a floating IP", Command: "shoal swarm update --address 192.0.2.10/24"},
		{Purpose: "Keep the audit log for a year", Command: "shoal swarm update --audit-keep 365d"},
	}
)
