package stack

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cli/registry"
	"github.com/shoal-cluster/shoal/service/compose"
)

func publishFlags() flags.Set {
	return flags.Set{
		flags.List("compose-file", "c", `Path to a Compose file, or "-" to read from stdin`),
		flags.Bool("decrypt", "", "Decrypt env files in order to validate the stack; the files are still published encrypted"),
		insecureFlag(),
		flags.Var("oci-version", "", "string", `Version of the artifact's format: "1.0" or "1.1"`, flags.OneOf([]string{"1.0", "1.1"})).
			WithDefault("1.1 if the registry accepts it"),
		flags.Bool("resolve-image-digests", "", "Pin images to their current digests"),
		flags.Many("set", "", "list", "Set a variable only to validate the stack; the value is not published: NAME=VALUE", setting),
		flags.Bool("with-env", "", "Also publish env_file files, and values that look like credentials"),
	}
}

func runPublish(ctx context.Context, cli *command.CLI, in command.Input) error {
	ref, err := registry.ParseReference(in.Args[0])
	if err != nil {
		return err
	}
	if strings.Contains(in.Args[0], "@") {
		return fmt.Errorf("cannot publish to %s because the reference has a digest: specify a tag instead", in.Args[0])
	}
	f := stackFiles{cli: cli, input: compose.Input{Files: namedFiles(in), Stdin: cli.In, Keys: keysFor(cli, in), Decrypted: cli.Decrypted}}
	if i := slices.IndexFunc(f.input.Files, isArtifact); i >= 0 {
		return fmt.Errorf("%s is already published: only local Compose files can be published", f.input.Files[i])
	}
	if f.input.Dir, err = os.Getwd(); err != nil {
		return err
	}
	if err := f.setVariables(in, false); err != nil {
		return err
	}
	packed, err := compose.Pack(ctx, f.input, in.Bool("with-env"))
	if err != nil {
		return err
	}
	warn(cli, packed.Warnings...)
	to := registry.Client{Insecure: in.List("insecure-registry")}
	if in.Bool("resolve-image-digests") {
		if err := pinImages(ctx, cli, to, packed); err != nil {
			return err
		}
	}
	digest, err := to.Push(ctx, ref, &packed.Artifact, in.Text("oci-version"))
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(cli.Out, registry.Scheme+ref.At(digest))
	return err
}

func pinImages(ctx context.Context, cli *command.CLI, from registry.Client, packed *compose.Packed) (err error) {
	for _, service := range packed.Unpinned {
		command.PrintWarning(cli.Err, "services."+service+".image is not pinned, because pinning would override the variables in the image name")
	}
	pinned := map[string]string{}
	for _, service := range slices.Sorted(maps.Keys(packed.Images)) {
		if pinned[service], err = from.Pinned(ctx, packed.Images[service]); err != nil {
			return fmt.Errorf("services.%s.image: %w", service, err)
		}
	}
	return packed.Pin(pinned)
}
