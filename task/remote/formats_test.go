package remote

import (
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/golden"
)

func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{
		"calls":             []string{logsCall.Name, portsCall.Name, execCall.Name},
		"usage-calls":       []string{usageCall.Name, followUsageCall.Name},
		"usage":             new(api.NodeUsage),
		"history-call":      historyCall.Name,
		"history-question":  new(api.UsageHistoryQuestion),
		"history":           new(api.NodeUsageHistory),
		"volume-calls":      []string{volumesCall.Name, volumeJobCall.Name},
		"volumes-question":  new(volumesArgs),
		"volumes":           new(api.NodeVolumes),
		"volume-job":        new(api.VolumeJob),
		"volume-job-report": new(jobReport),
		"volume-jobs":       []api.JobKind{api.JobSend, api.JobActivate, api.JobDropCopy, api.JobKeepAsCopy, api.JobSetAside, api.JobDelete, api.JobBackup, api.JobRestore, api.JobListBackup},
		"file-system-call":  fileSystemCall.Name,
		"build-calls":       []string{buildCall.Name, contextCall.Name},
		"build-context":     new(contextArgs),
		"access-call":       accessCall.Name,
		"paths-call":        pathsCall.Name,
		"paths-question":    new(pathsArgs),
		"paths":             new(api.UnderlayStatus),
		"addresses-call":    addressesCall.Name,
		"taken-address":     new(api.TakenAddr),
		"image-copy-calls":  []string{imageInventoryCall.Name, imageCopyCall.Name},
		"image-question":    new(api.ImageQuestion),
		"image-inventory":   new(api.ImageInventory),
		"image-pull-call":   imagePullCall.Name,
		"image-copy":        new(api.ImageCopy),
		"image-copy-result": new(copyResult),
		"host-calls":        []string{hostCall.Name, stageCall.Name},
		"host-request":      new(api.HostRequest),
		"host-status":       new(api.HostStatus),
		"tool-call":         toolCall.Name,
		"tool":              new(api.ToolRequest),
		"tool-target":       new(api.ToolTarget),
		"dns-call":          dnsChallengeCall.Name,
		"disk-call":         diskCall.Name,
		"disk":              new(api.NodeDisk),
		"access":            new(api.AccessOptions),
		"stored-logs-call":  storedLogsCall.Name,
		"log-query":         new(api.LogQuery),
		"log-index":         new(api.LogIndex),
		"logs":              new(logsArgs),
		"ports":             new([]api.Port),
		"port-owner":        new(api.PortOwner),
		"exec":              new(execArgs),
	})
}
