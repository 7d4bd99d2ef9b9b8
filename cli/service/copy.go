package service

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/filecopy"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
	"github.com/shoal-cluster/shoal/cluster/tunnel"
)

// CopyCommand returns the "shoal cp" command.
func CopyCommand() command.Spec {
	return command.Spec{
		Name: "cp", Args: "[TASK:]SOURCE [TASK:]DESTINATION", Usage: "Copy files between this machine and a task on any node",
		Arity: command.Two, Run: runCopy, Targets: copyTargets,
		Flags: flags.Set{
			flags.Bool("archive", "a", "Keep the user and group IDs of the files"),
			flags.Bool("follow-link", "L", "Copy the target if SOURCE is a symbolic link"),
			flags.Bool("quiet", "q", "Do not print a confirmation"),
		},
		Examples: []command.Example{
			{Purpose: "Copy a file from the only task of a service", Command: "shoal cp shop_db:/tmp/dump.sql ."},
			{Purpose: "Copy the contents of a directory to the second replica", Command: "shoal cp ./site/. web.2:/srv/www"},
			{Purpose: "Write a directory to standard output as a tar archive", Command: "shoal cp web.1:/etc/nginx - > nginx.tar"},
		},
	}
}

func copyTargets(in command.Input) (targets []command.Target) {
	for i, arg := range in.Args {
		if task, path := splitCopyArgument(arg); task != "" {
			targets = append(targets, command.Target{Name: task, Rename: func(name string) { in.Args[i] = name + ":" + path }})
		}
	}
	return targets
}

// splitCopyArgument splits TASK:PATH. The task is empty for a local path.
func splitCopyArgument(argument string) (task, path string) {
	task, path, hasColon := strings.Cut(argument, ":")
	if !hasColon || task == "" || filepath.IsAbs(argument) || strings.HasPrefix(task, ".") || strings.ContainsAny(task, `/\`) {
		return "", argument
	}
	return task, path
}

func runCopy(ctx context.Context, cli *command.CLI, in command.Input) (err error) {
	fromTask, source := splitCopyArgument(in.Args[0])
	toTask, destination := splitCopyArgument(in.Args[1])
	c := &fileCopy{cli: cli, source: source, destination: destination, followLink: in.Bool("follow-link")}
	c.files.KeepOwner = in.Bool("archive")
	c.files.Skipped = func(name string) { cli.Warnf("skipped %s: it is a device, a socket or a named pipe", name) }
	switch {
	case source == "":
		return fmt.Errorf("the source %q has no path", in.Args[0])
	case destination == "":
		return fmt.Errorf("the destination %q has no path", in.Args[1])
	case fromTask != "" && toTask != "":
		return errors.New("cannot copy between two tasks: copy the files to this machine first")
	case fromTask != "":
		err = c.download(ctx, fromTask)
	case toTask != "":
		err = c.upload(ctx, toTask)
	default:
		return fmt.Errorf("neither %q nor %q is in a task: write TASK:PATH, such as web.1:/etc/hosts", source, destination)
	}
	if err == nil && !in.Bool("quiet") && destination != "-" && command.IsTerminal(cli.Err) {
		fmt.Fprintf(cli.Err, "Copied %s to %s\n", in.Args[0], in.Args[1])
	}
	return unlessInterrupted(ctx, err)
}

type fileCopy struct {
	cli                 *command.CLI
	source, destination string
	followLink          bool
	files               filecopy.Options
}

func (c *fileCopy) download(ctx context.Context, task string) error {
	if c.destination == "-" && command.IsTerminal(c.cli.Out) {
		return errors.New("cannot write a tar archive to a terminal: redirect the output, or name a destination")
	}
	stream, _, err := openTool(ctx, c.cli, endpoint.CopyFiles, task, api.CopyOptions{Path: c.source, FollowLink: c.followLink})
	if err != nil {
		return err
	}
	defer stream.Close()
	stream.Stderr = warningWriter{c.cli}
	if c.destination == "-" {
		_, err = io.Copy(visible.Raw(c.cli.Out), stream)
	} else {
		err = filecopy.Extract(stream, filecopy.SourceName(c.source), c.destination, c.files)
	}
	if err == nil {
		_, err = stream.Wait()
	}
	return err
}

// warningWriter prints each write as a warning.
type warningWriter struct{ cli *command.CLI }

func (w warningWriter) Write(text []byte) (int, error) {
	w.cli.Warnf("%s", text)
	return len(text), nil
}

func (c *fileCopy) upload(ctx context.Context, task string) error {
	top, pack, err := c.localSource()
	if err != nil {
		return err
	}
	stream, _, err := openTool(ctx, c.cli, endpoint.CopyFiles, task, api.CopyOptions{Path: c.destination, ToTask: true, Name: top.Name, IsDir: top.IsDir})
	if err != nil {
		return err
	}
	defer stream.Close()
	packed := make(chan error, 1)
	// A read from standard input cannot be interrupted, so this goroutine may run until the process exits.
	go func() {
		packed <- pack(stream)
		// Even after a local error, the node must complete the files that it has received. Wait reports a lost connection.
		_ = stream.CloseWrite()
	}()
	_, err = stream.Wait()
	select {
	case localErr := <-packed:
		if !errors.Is(localErr, tunnel.ErrLost) {
			return cmp.Or(localErr, err)
		}
	default:
	}
	return err
}

// localSource returns the top entry of the archive to upload, and the function that writes the archive.
func (c *fileCopy) localSource() (top filecopy.Source, pack func(io.Writer) error, err error) {
	if c.source == "-" {
		return top, func(to io.Writer) error { return filecopy.Decompress(to, c.cli.In) }, nil
	}
	source := c.source
	info, err := os.Lstat(source)
	if err == nil && (c.followLink || info.IsDir()) {
		if source, err = filepath.EvalSymlinks(source); err == nil {
			info, err = os.Lstat(source)
		}
	}
	if err != nil {
		return top, nil, fmt.Errorf("cannot read %s: %w", c.source, cmp.Or(errors.Unwrap(err), err))
	}
	if filecopy.IsSpecial(info.Mode()) {
		return top, nil, fmt.Errorf("cannot copy %s: it is a device, a socket or a named pipe", c.source)
	}
	top = filecopy.Source{Name: filecopy.SourceName(filepath.ToSlash(c.source)), IsDir: info.IsDir()}
	return top, func(to io.Writer) error {
		buffered := bufio.NewWriterSize(to, tunnel.ChunkSize)
		return cmp.Or(filecopy.Pack(buffered, source, top.Name, c.files), buffered.Flush())
	}, nil
}
