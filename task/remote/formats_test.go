package remote

import (
	"testing"

	"shoal/internal/api"
	"shoal/internal/test/golden"
)

func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{
		"calls":             []string{methodLogs, methodPorts, methodExec},
		"usage-calls":       []string{methodUsage, methodFollow},
		"usage":             new(api.NodeUsage),
		"history-call":      methodHistory,
		"history-question":  new(api.UsageHistoryQuestion),
		"history":           new(api.NodeUsageHistory),
		"volume-calls":      []string{methodVolumes, methodVolumeJob},
		"volumes-question":  new(volumesArgs),
		"volumes":           new(api.NodeVolumes),
		"volume-job":        new(api.VolumeJob),
		"volume-job-report": new(jobReport),
		"volume-jobs":       []api.JobKind{api.JobSend, api.JobActivate, api.JobDropCopy, api.JobKeepAsCopy, api.JobSetAside, api.JobDelete, api.JobBackup, api.JobRestore, api.JobListBackup},
		"file-system-call":  methodFileSystem,
		"build-calls":       []string{methodBuild, methodContext},
		"build-context":     new(contextArgs),
		"access-call":       methodAccess,
		"paths-call":        methodPaths,
		"paths-question":    new(pathsArgs),
		"paths":             new(api.UnderlayStatus),
		"addresses-call":    methodAddresses,
		"taken-address":     new(api.TakenAddr),
		"disk-call":         methodDisk,
		"disk":              new(api.NodeDisk),
		"access":            new(api.AccessOptions),
		"logs":              new(logsArgs),
		"ports":             new([]api.Port),
		"port-owner":        new(api.PortOwner),
		"exec":              new(execArgs),
	})
}
