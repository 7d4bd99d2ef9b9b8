package stack

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"shoal/cli/command"
	"shoal/cli/compose"
	"shoal/cli/flags"
	"shoal/cli/registry"
)

func publishFlags() flags.Set {
	return flags.Set{
		flags.List("compose-file", "c", `Path to a Compose file, or "-" to read from stdin`),
		flags.Bool("decrypt", "", "Decrypt files of variables to check the stack; they are published encrypted"),
		insecureFlag(),
		flags.Var("oci-version", "", "string", `Version of the artifact's format: "1.0" or "1.1"`, flags.OneOf([]string{"1.0", "1.1"})).WithDefault("1.1 if the registry accepts it"),
		flags.Bool("resolve-image-digests", "", "Pin images to the digests that they have now"),
		flags.Many("set", "", "list", "Check the stack with this value of a variable, which is not published: NAME=VALUE", setting),
		flags.Bool("with-env", "", "Publish files of env_file, and values that look like credentials"),
	}
}

func runPublish(ctx context.Context, cli *command.CLI, in command.Input) error {
	ref, err := registry.ParseReference(in.Args[0])
	if err != nil {
		return err
	}
	if strings.Contains(in.Args[0], "@") {
		return fmt.Errorf("%s has a digest, which only results from publishing: name a tag", in.Args[0])
	}
	f := stackFiles{cli: cli, input: compose.Input{Files: namedFiles(in), Stdin: cli.In, Keys: keysFor(cli, in), Decrypted: cli.Decrypted}}
	if i := slices.IndexFunc(f.input.Files, isArtifact); i >= 0 {
		return fmt.Errorf("%s is published already: only files can be", f.input.Files[i])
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
	cli.Warn(packed.Warnings)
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
		fmt.Fprintf(cli.Err, "services.%s.image is not pinned: its variables would have no effect\n", service)
	}
	pinned := map[string]string{}
	for _, service := range slices.Sorted(maps.Keys(packed.Images)) {
		if pinned[service], err = from.Pinned(ctx, packed.Images[service]); err != nil {
			return fmt.Errorf("services.%s.image: %w", service, err)
		}
	}
	return packed.Pin(pinned)
}
