package engine

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/moby/buildkit/frontend/dockerfile/parser"
	"github.com/moby/buildkit/frontend/dockerfile/shell"
)

// buildStage is the result of the instructions since a FROM.
type buildStage struct {
	name    string
	image   Image
	args    []string // These are the variables of the stage's ARG instructions, as NAME=VALUE.
	workDir string
}

// runStep applies an instruction. An instruction that does not matter to simulated containers, such as USER, only becomes
// a part of the image's history, and so changes the image's ID.
func (b *imageBuild) runStep(ctx context.Context, step *parser.Node) error {
	instruction := strings.ToUpper(step.Value)
	words, err := b.wordsOf(step)
	switch {
	case err != nil:
		return err
	case len(words) == 0:
		return fmt.Errorf("%s requires at least one argument", instruction)
	case instruction == "FROM":
		return b.startStage(ctx, words)
	case instruction == "ARG" && len(b.stages) == 0:
		b.globalArgs = b.withArgs(b.globalArgs, words)
		return nil
	case len(b.stages) == 0:
		return errors.New("no build stage in current context")
	}
	stage := b.stages[len(b.stages)-1]
	img := &stage.image
	layersBefore := len(img.layers)
	switch instruction {
	case "ARG":
		stage.args = b.withArgs(stage.args, words)
	case "ENV":
		for pair := range slices.Chunk(words, 3) { // The parser returns a name, a value and their separator.
			img.Env = slices.DeleteFunc(img.Env, func(v string) bool { return strings.HasPrefix(v, pair[0]+"=") })
			img.Env = append(img.Env, pair[0]+"="+pair[1])
		}
	case "LABEL":
		for pair := range slices.Chunk(words, 3) {
			img.Labels[pair[0]] = pair[1]
		}
	case "VOLUME":
		img.Volumes = append(img.Volumes, words...)
	case "EXPOSE":
		for _, word := range words {
			port, protocol, _ := strings.Cut(word, "/")
			img.ExposedPorts = append(img.ExposedPorts, port+"/"+cmp.Or(protocol, "tcp"))
		}
	case "CMD":
		img.Cmd = buildCommand(step, words)
	case "ENTRYPOINT":
		img.Entrypoint = buildCommand(step, words)
	case "WORKDIR":
		stage.workDir = stage.absolute(words[0])
	case "HEALTHCHECK":
		img.Healthcheck, err = buildHealthcheck(step, words)
	case "COPY", "ADD":
		err = b.copyFiles(ctx, stage, buildFlag(step, "from"), words)
	case "RUN":
		err = b.runCommand(ctx, stage, strings.Join(words, " "))
	case "USER", "STOPSIGNAL", "SHELL", "MAINTAINER":
	default:
		err = errors.New("unknown instruction: " + instruction)
	}
	img.history = append(img.history, imageStep{CreatedBy: step.Original, EmptyLayer: len(img.layers) == layersBefore})
	return err
}

// wordsOf returns the arguments of an instruction, with variables expanded wherever Docker expands them.
func (b *imageBuild) wordsOf(step *parser.Node) (words []string, err error) {
	instruction := strings.ToUpper(step.Value)
	variables := b.globalArgs
	if len(b.stages) > 0 && instruction != "FROM" {
		stage := b.stages[len(b.stages)-1]
		variables = slices.Concat(stage.args, stage.image.Env)
	}
	isCommand := slices.Contains([]string{"RUN", "CMD", "ENTRYPOINT", "HEALTHCHECK"}, instruction)
	for node := step.Next; node != nil; node = node.Next {
		word := node.Value
		if !isCommand {
			if word, _, err = b.lexer.ProcessWord(word, shell.EnvsFromSlice(variables)); err != nil {
				return nil, err
			}
		}
		words = append(words, word)
	}
	return words, nil
}

func (b *imageBuild) startStage(ctx context.Context, words []string) error {
	base, err := b.source(ctx, words[0])
	if err != nil {
		return err
	}
	stage := &buildStage{workDir: "/", image: Image{
		Labels:       map[string]string{},
		Env:          slices.Clone(base.Env),
		Entrypoint:   base.Entrypoint,
		Cmd:          base.Cmd,
		Volumes:      slices.Clone(base.Volumes),
		ExposedPorts: slices.Clone(base.ExposedPorts),
		Healthcheck:  base.Healthcheck,
		layers:       slices.Clone(base.layers),
		history:      slices.Clone(base.history),
	}}
	maps.Copy(stage.image.Labels, base.Labels)
	if len(words) == 3 { // The instruction is FROM IMAGE AS NAME.
		stage.name = strings.ToLower(words[2])
	}
	b.stages = append(b.stages, stage)
	return nil
}

// withArgs adds the variables of an ARG instruction. The request's value takes precedence over the instruction's default,
// and that default over the value from before the first FROM.
func (b *imageBuild) withArgs(variables, words []string) []string {
	for _, word := range words {
		name, value, hasValue := strings.Cut(word, "=")
		if given, ok := b.args[name]; ok {
			value, hasValue = given, true
		}
		if !hasValue {
			value, hasValue = shell.EnvsFromSlice(b.globalArgs).Get(name)
		}
		if hasValue {
			variables = append(variables, name+"="+value)
		}
	}
	return variables
}

// runCommand understands "false", "exit CODE" and "sleep SECONDS", also with variables. Any other command succeeds.
func (b *imageBuild) runCommand(ctx context.Context, stage *buildStage, command string) error {
	variables := slices.Concat(stage.args, stage.image.Env)
	expanded, _, _ := b.lexer.ProcessWord(command, shell.EnvsFromSlice(variables)) // What the lexer refuses is none of the three.
	program, argument, _ := strings.Cut(expanded, " ")
	number, _ := strconv.Atoi(argument)
	switch {
	case program == "false", program == "exit" && number != 0:
		return errdefs.ErrUnknown.WithMessage(fmt.Sprintf("The command '/bin/sh -c %s' returned a non-zero code: %d", command, cmp.Or(number, 1)))
	case program == "sleep":
		if err := spendImageTime(ctx, time.Duration(number)*time.Second); err != nil {
			return err
		}
	}
	return stage.addLayer(map[string][]byte{".run": []byte(strings.Join(append(variables, command), "\n"))})
}

// copyFiles adds a layer with files of the build context, or of another image. It does not download URLs or unpack archives.
func (b *imageBuild) copyFiles(ctx context.Context, stage *buildStage, from string, words []string) error {
	if len(words) < 2 {
		return errors.New("COPY requires at least two arguments")
	}
	available, err := b.filesOf(ctx, from)
	if err != nil {
		return err
	}
	destination := words[len(words)-1]
	isDirectory := strings.HasSuffix(destination, "/") || path.Base(destination) == "."
	copied := map[string][]byte{}
	for _, source := range words[:len(words)-1] {
		pattern := path.Join("/", source)
		isFound := pattern == "/"
		for name, data := range available {
			isFile, _ := path.Match(pattern, "/"+name)
			below, isBelow := strings.CutPrefix("/"+name, strings.TrimSuffix(pattern, "/")+"/")
			switch {
			case isFile && isDirectory:
				below = path.Base(name)
			case isFile:
				below = ""
			case !isBelow:
				continue
			}
			isFound = true
			copied[strings.TrimPrefix(path.Join(stage.absolute(destination), below), "/")] = data
		}
		if !isFound {
			return fmt.Errorf("COPY failed: file not found in build context or excluded by .dockerignore: stat %s: file does not exist", source)
		}
	}
	return stage.addLayer(copied)
}

// filesOf returns the files of an image or a stage, or those of the build context if from is "".
func (b *imageBuild) filesOf(ctx context.Context, from string) (map[string][]byte, error) {
	if from == "" {
		return b.files, nil
	}
	img, err := b.source(ctx, from)
	if err != nil {
		return nil, err
	}
	files := map[string][]byte{}
	for _, l := range img.layers {
		added, err := readImageFiles(bytes.NewReader(l.data))
		if err != nil {
			return nil, err
		}
		maps.Copy(files, added)
	}
	return files, nil
}

func (s *buildStage) addLayer(files map[string][]byte) error {
	var archive bytes.Buffer
	if err := writeImageFiles(&archive, files); err != nil {
		return err
	}
	s.image.layers = append(s.image.layers, newLayer(archive.Bytes()))
	return nil
}

func (s *buildStage) absolute(name string) string {
	if path.IsAbs(name) {
		return name
	}
	return path.Join(s.workDir, name)
}

// buildFlag returns the value of an instruction's flag, or "".
func buildFlag(step *parser.Node, name string) string {
	for _, flag := range step.Flags {
		if value, ok := strings.CutPrefix(flag, "--"+name+"="); ok {
			return value
		}
	}
	return ""
}

func buildCommand(step *parser.Node, words []string) []string {
	if step.Attributes["json"] {
		return words
	}
	return append([]string{"/bin/sh", "-c"}, words...)
}

func buildHealthcheck(step *parser.Node, words []string) (*container.HealthConfig, error) {
	if strings.EqualFold(words[0], "NONE") {
		return &container.HealthConfig{Test: []string{"NONE"}}, nil
	}
	kind := "CMD-SHELL"
	if step.Attributes["json"] {
		kind = "CMD"
	}
	check := &container.HealthConfig{Test: append([]string{kind}, words[1:]...)}
	durations := map[string]*time.Duration{
		"interval":       &check.Interval,
		"timeout":        &check.Timeout,
		"start-period":   &check.StartPeriod,
		"start-interval": &check.StartInterval,
	}
	var err error
	for flag, field := range durations {
		if *field, err = time.ParseDuration(cmp.Or(buildFlag(step, flag), "0")); err != nil {
			return nil, fmt.Errorf("HEALTHCHECK --%s: %w", flag, err)
		}
	}
	if check.Retries, err = strconv.Atoi(cmp.Or(buildFlag(step, "retries"), "0")); err != nil {
		return nil, fmt.Errorf("HEALTHCHECK --retries: %w", err)
	}
	return check, nil
}
