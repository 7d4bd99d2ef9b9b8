package volume

import "github.com/shoal-cluster/shoal/cli/command"

// These examples appear in the help and the man pages.
var (
	backupExamples = []command.Example{
		{Purpose: "Back up a volume to a directory once", Command: "shoal volume backup shop_data /mnt/backups"},
		{Purpose: "Back up to S3 every day, and keep 14 backups", Command: "shoal volume backup shop_data s3://bucket/shoal --every 1d --keep 14"},
	}
	backupsExamples = []command.Example{
		{Purpose: "List the backups at the volume's target", Command: "shoal volume backups shop_data"},
		{Purpose: "List backups without a cluster", Command: "shoal volume backups --local shop_data s3://bucket/shoal"},
	}
	restoreExamples = []command.Example{
		{Purpose: "Restore a backup into a new volume", Command: "shoal volume restore shop_data --backup 12-3fa9c1d0 --to shop_data_monday"},
		{Purpose: "Restore the data of ten minutes ago into a new volume", Command: "shoal volume restore shop_data s3://bucket/shoal --at 10m --to before"},
		{Purpose: "Replace the volume's data with the latest backup", Command: "shoal volume restore shop_data --force"},
		{Purpose: "Restore the two volumes of a group to the same moment", Command: "shoal volume restore shop_data shop_wal s3://bucket/shoal --force"},
	}
	backupFilesExamples = []command.Example{
		{Purpose: "List a directory in the latest backup", Command: "shoal volume backup-files shop_data s3://bucket/shoal uploads"},
	}
	backupExtractExamples = []command.Example{
		{
			Purpose: "Copy one file from a backup to this machine",
			Command: "shoal volume backup-extract shop_data s3://bucket/shoal dump.sql --output rescued",
		},
	}
	backupRemoveExamples = []command.Example{
		{Purpose: "Remove one backup", Command: "shoal volume backup-rm shop_data --backup 3-9b1c07aa"},
	}
	undeleteExamples = []command.Example{
		{Purpose: `Restore an entry of "shoal volume ls --trash"`, Command: "shoal volume undelete shoal-trash.data.20260301-091743-x3k9 --to old_data"},
	}
	listExamples = []command.Example{
		{Purpose: "List the volumes of a stack", Command: "shoal volume ls --filter stack=shop"},
		{Purpose: "List deleted data that can be restored", Command: "shoal volume ls --trash"},
	}
	inspectExamples = []command.Example{
		{Purpose: "Show a volume's node, volume replicas and backups", Command: "shoal volume inspect --pretty shop_data"},
	}
	failoverExamples = []command.Example{
		{Purpose: "Promote a volume replica; writes since the last replication are lost", Command: "shoal volume failover shop_data"},
		{Purpose: "Without a volume replica, continue with the data on a former home node", Command: "shoal volume failover shop_data host2"},
	}
	updateExamples = []command.Example{
		{Purpose: "Keep a volume replica on a second node", Command: "shoal volume update --label-add shoal.copies=2 shop_data"},
	}
	confirmExamples = []command.Example{
		{Purpose: "Start the service although its data is missing", Command: "shoal volume confirm shop_data"},
	}
	cancelExamples = []command.Example{
		{Purpose: "Cancel a move that takes too long", Command: "shoal volume cancel shop_data"},
	}
	removeExamples = []command.Example{
		{Purpose: "Remove a volume that no service mounts", Command: "shoal volume rm shop_data"},
		{Purpose: "Free the disk space at once", Command: "shoal volume rm --purge shop_data"},
	}
	moveExamples = []command.Example{
		{Purpose: "Move a volume and its service to another node", Command: "shoal volume move shop_data node3"},
		{Purpose: "Let the scheduler choose the node", Command: "shoal volume move shop_data"},
	}
)
