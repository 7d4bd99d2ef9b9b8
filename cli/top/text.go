package top

import (
	"slices"
	"strconv"

	"github.com/docker/docker/pkg/stringid"

	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/internal/usageview"
)

// Table returns rows for --format, with the names and units of "docker stats".
func Table(rows []usageview.Row, v usageview.View, full bool) format.Table {
	t := format.Table{Headers: map[string]string{
		"ID": "ID", "Container": "CONTAINER", "Name": "NAME", "Node": "NODE", "Service": "SERVICE", "State": "STATE", "Tasks": "TASKS",
		"CPUPerc": "CPU %", "MemUsage": "MEM USAGE / LIMIT", "MemPerc": "MEM %", "NetIO": "NET I/O", "BlockIO": "BLOCK I/O", "PIDs": "PIDS",
		"Connections": "CONNECTIONS", "ConnectionRate": "NEW CONNECTIONS", "Restarts": "RESTARTS", "Note": "NOTE",
	}}
	t.Optional, t.Wrapped = []string{"Connections", "NetIO", "MemPerc"}, "Note"
	const figures = "{{.CPUPerc}}\t{{.MemUsage}}\t{{.MemPerc}}\t{{.NetIO}}\t{{.Connections}}"
	switch v {
	case usageview.Services:
		t.Default = "{{.Name}}\t{{.Tasks}}\t" + figures + "\t{{.Restarts}}"
	case usageview.Tasks:
		t.Default = "{{.Name}}\t{{.Node}}\t" + figures + "\t{{.Restarts}}\t{{.State}}"
	case usageview.Nodes:
		t.Default = "{{.Name}}\t{{.Tasks}}\t" + figures
	}
	if v == usageview.Nodes || anyRowHasNote(rows) {
		t.Default += "\t{{.Note}}"
	}
	for _, r := range rows {
		id, container := r.ID, r.Container
		if !full {
			container = stringid.TruncateID(container)
			if v != usageview.Services {
				id = stringid.TruncateID(id)
			}
		}
		t.Rows = append(t.Rows, format.Row{
			"ID": id, "Container": container, "Name": r.Name, "Node": r.Node, "Service": r.Service, "State": r.State, "Tasks": strconv.Itoa(r.Tasks),
			"CPUPerc": r.CPUText(), "MemUsage": r.MemoryText(), "MemPerc": r.MemoryShareText(), "NetIO": r.BytesText(r.Received, r.Sent), "BlockIO": r.BytesText(r.BlockRead, r.BlockWritten),
			"PIDs": r.CountText(
				r.Processes,
			), "Connections": r.CountText(r.Connections), "ConnectionRate": r.OpenedText(), "Restarts": strconv.FormatUint(r.Restarts, 10), "Note": r.Note,
			"Raw": rawMetrics(r),
		})
	}
	return t
}

func rawMetrics(r usageview.Row) format.Raw {
	known := func(value any) any { return format.If(r.Known, value) }
	return format.Raw{
		"Tasks": r.Tasks, "Restarts": r.Restarts, "PIDs": known(r.Processes), "Connections": known(r.Connections),
		"CPUPercent": format.If(r.Rated, 100*r.CPU), "ConnectionsPerSecond": format.If(r.Rated, r.Opened),
		"MemoryUsedBytes": known(r.Memory), "MemoryLimitBytes": known(r.Limit),
		"MemoryPercent":    format.If(r.Known && r.Limit > 0, 100*float64(r.Memory)/float64(r.Limit)),
		"NetReceivedBytes": known(r.Received), "NetSentBytes": known(r.Sent),
		"BlockReadBytes": known(r.BlockRead), "BlockWrittenBytes": known(r.BlockWritten),
	}
}

// anyRowHasNote reports whether any row has a note. If no row has a note, the notes column is omitted.
func anyRowHasNote(rows []usageview.Row) bool {
	return slices.ContainsFunc(rows, func(r usageview.Row) bool { return r.Note != "" })
}
