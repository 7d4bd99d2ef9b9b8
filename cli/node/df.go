package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
)

// DFCommand returns the "shoal df" command.
func DFCommand() command.Spec {
	return command.Spec{
		Name: "df", Usage: "Show disk usage by node or by service", Arity: command.None, Run: runDF,
		Flags: flags.Set{
			flags.Filters(`Provide filter values (e.g. "node=<name>")`),
			flags.Text("format", "", format.Usage),
			command.NoTruncFlag(),
			flags.Bool("services", "s", "Show disk usage by service instead of by node"),
		},
		Examples: dfExamples,
	}
}

func runDF(ctx context.Context, cli *command.CLI, in command.Input) error {
	which := in.Filters()
	for _, key := range which.Keys() {
		if key != "node" {
			return fmt.Errorf("invalid filter '%s': the only supported filter is node=NAME", key)
		}
	}
	query := endpoint.DiskParams{Nodes: which.Get("node")}
	slices.Sort(query.Nodes)
	found, err := cli.Cluster().DiskUsage(ctx, query)
	if err != nil {
		return err
	}
	if !in.Bool("services") {
		return cli.PrintTable(nodeDiskTable(found.Nodes), in.Text("format"))
	}
	for _, n := range found.Nodes {
		if note := diskNote(n); note != "" {
			// Print the note, because the disk usage totals do not fully include this node.
			command.PrintWarning(cli.Err, visible.Text(n.Name+": "+note))
		}
	}
	return cli.PrintTable(serviceDiskTable(found.Services), in.Text("format"))
}

func nodeDiskTable(nodes []api.NodeDiskUsage) format.Table {
	t := format.Table{
		Headers: map[string]string{
			"ID": "ID", "Node": "NODE", "Size": "DISK", "Used": "USED", "Images": "IMAGES", "Reclaimable": "RECLAIMABLE", "Containers": "CONTAINERS",
			"Volumes": "VOLUMES", "BuildCache": "BUILD CACHE", "Logs": "LOGS", "Content": "CONTENT", "Note": "NOTE",
		},
		Default:  "{{.Node}}\t{{.Size}}\t{{.Used}}\t{{.Images}}\t{{.Reclaimable}}\t{{.Containers}}\t{{.Volumes}}\t{{.BuildCache}}\t{{.Logs}}\t{{.Note}}\t{{.Content}}",
		Optional: []string{"Containers", "Reclaimable", "BuildCache", "Size"}, Wrapped: "Note",
	}
	for _, n := range nodes {
		row := format.Row{
			"ID": n.ID, "Node": n.Name, "Size": unknownSize, "Used": unknownSize, "Images": unknownSize, "Reclaimable": unknownSize, "Containers": unknownSize,
			"Volumes": unknownSize, "BuildCache": unknownSize, "Logs": unknownSize, "Content": unknownSize, "Note": diskNote(n), "Raw": rawDisk(n.Disk),
		}
		if d := n.Disk; d != nil {
			if fs := d.FileSystem; fs.Size > 0 {
				row["Size"], row["Used"] = size(fs.Size), fmt.Sprintf("%s (%.0f%%)", size(fs.Used), fs.Full())
				if fs.InodesFull() > max(fs.Full(), inodesWarning) {
					note := fmt.Sprintf("%.0f%% of the inodes are used; %s", fs.InodesFull(), diskNote(n))
					row["Note"] = strings.TrimSuffix(note, "; ")
				}
			}
			if d.Images != nil {
				row["Reclaimable"] = reclaimable(d.Images)
			}
			row["Images"], row["Containers"], row["Volumes"], row["BuildCache"] = partSize(d.Images), partSize(d.Containers), partSize(d.Volumes), partSize(d.BuildCache)
			row["Logs"] = size(d.Logs)
			row["Content"] = size(d.Content)
		}
		t.Rows = append(t.Rows, row)
	}
	return t
}

// rawDisk returns the raw values of a node's disk usage, which is nil if the node did not respond.
func rawDisk(disk *api.NodeDisk) format.Raw {
	d := cmp.Or(disk, &api.NodeDisk{})
	fs, images := d.FileSystem, cmp.Or(d.Images, &api.DiskPart{})
	part := func(p *api.DiskPart) any { return format.If(p != nil, cmp.Or(p, &api.DiskPart{}).Size) }
	return format.Raw{
		"SizeBytes": format.If(fs.Size > 0, fs.Size), "UsedBytes": format.If(fs.Size > 0, fs.Used), "UsedPercent": format.If(fs.Size > 0, fs.Full()),
		"ImagesBytes": part(d.Images), "ContainersBytes": part(d.Containers), "VolumesBytes": part(d.Volumes), "BuildCacheBytes": part(d.BuildCache),
		"ReclaimableBytes": format.If(d.Images != nil, images.Reclaimable), "LogsBytes": format.If(disk != nil, d.Logs),
		"ContentBytes": format.If(disk != nil, d.Content),
	}
}

func serviceDiskTable(services []api.ServiceDisk) format.Table {
	t := format.Table{
		Headers: map[string]string{
			"ID": "ID", "Name": "NAME", "Containers": "CONTAINERS", "Images": "IMAGES", "Size": "SIZE", "Volumes": "VOLUMES", "Logs": "LOGS",
		},
		Default: "{{.Name}}\t{{.Containers}}\t{{.Images}}\t{{.Size}}\t{{.Volumes}}\t{{.Logs}}",
	}
	for _, d := range services {
		t.Rows = append(t.Rows, format.Row{
			"ID": d.ID, "Name": d.Name, "Containers": d.Containers, "Images": size(d.Images), "Size": size(d.Layers), "Volumes": size(d.Volumes), "Logs": size(d.Logs),
			"Raw": format.Raw{"Containers": d.Containers, "ImagesBytes": d.Images, "SizeBytes": d.Layers, "VolumesBytes": d.Volumes, "LogsBytes": d.Logs},
		})
	}
	return t
}

// unknownSize is shown in place of a size that is not available.
const unknownSize = "--"

func size(n uint64) string { return units.HumanSize(float64(n)) }

func partSize(p *api.DiskPart) string {
	if p == nil {
		return unknownSize
	}
	return size(p.Size)
}

// reclaimable formats the reclaimable disk space like "docker system df".
func reclaimable(p *api.DiskPart) string {
	if p.Size == 0 {
		return size(p.Reclaimable)
	}
	return fmt.Sprintf("%s (%d%%)", size(p.Reclaimable), 100*p.Reclaimable/p.Size)
}

// diskNote explains why a node's disk usage is missing, incomplete or out of date.
func diskNote(n api.NodeDiskUsage) string {
	d := n.Disk
	switch {
	case n.Error != "" || d == nil:
		return n.Error
	case d.HungVolume != "":
		return "some sizes are unknown, because the file system of volume " + d.HungVolume + " does not respond"
	case d.Images == nil || d.Containers == nil || d.Volumes == nil || d.BuildCache == nil:
		return "the node's Docker engine is still measuring disk usage: try again in a moment"
	case d.Age > time.Minute:
		return fmt.Sprintf("measured %s ago", strings.ToLower(units.HumanDuration(d.Age)))
	}
	return ""
}

// inodesWarning is the percentage of used inodes above which df warns.
const inodesWarning = 80
