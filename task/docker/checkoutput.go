package docker

import (
	"context"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/lib/secret/redact"
)

// The output of a failed health check, hook or backup command becomes part of an error. From there, it reaches logs,
// alerts and callers who may not see the task's secrets and variables. So the node removes these values first.

// outputFilter removes the values of one task from the output of a command. It protects only against accidents.
type outputFilter func(output string) string

// withheldOutput replaces the output of a task whose secrets the node cannot read.
const withheldOutput = "the output is not shown, because the node cannot check it for secrets"

// engineOutputLimit is how many bytes of a health check's output the engine keeps.
const engineOutputLimit = 4096

// maxFragment is the length of the longest part of a value that redact.Redactor does not recognize.
const maxFragment = 11

// outputFilter returns the filter for a task. The filter reads the task's values only when it gets some output.
func (tf *TaskFiles) outputFilter(ctx context.Context, taskID string) outputFilter {
	return func(output string) string {
		if strings.TrimSpace(output) == "" {
			return output
		}
		values, isKnown := valuesInState(tf.state(), taskID)
		if !isKnown {
			values, isKnown = tf.valuesInContainer(ctx, taskID)
		}
		if !isKnown {
			return withheldOutput
		}
		return values.removeFrom(output)
	}
}

// taskValues holds what the output of a task's commands must not show.
type taskValues struct {
	secrets []string
	// env has variables as NAME=VALUE. public has the words that are no secret although a variable has them.
	env    []string
	public string
}

// localAddresses are the value of many variables, and errors make no sense without them.
const localAddresses = "localhost 127.0.0.1 0.0.0.0"

// valuesInState returns the values of a task, if the node's state has the task and all its secrets.
func valuesInState(s *api.NodeState, taskID string) (values taskValues, isKnown bool) {
	if s == nil || s.Tasks[taskID] == nil {
		return values, false
	}
	a := s.Tasks[taskID]
	spec := &a.Revision.Spec
	c := api.WithoutProjectParts(spec.TaskTemplate.ContainerSpec, spec.Labels)
	for _, reference := range c.Secrets {
		data, err := secretsInState(s, a)(reference)
		if err != nil {
			return values, false
		}
		values.secrets = append(values.secrets, string(data))
	}
	values.env = c.Env
	for _, stage := range api.LifecycleStages() {
		for _, hook := range stage.Hooks(spec.Labels) {
			values.env = slices.Concat(values.env, hook.Env)
		}
	}
	values.public = spec.Name + " " + c.Image + " " + localAddresses
	return values, true
}

// valuesInContainer returns the values of a task that the node's state does not have, as after a restart of the daemon.
// The container does not tell secrets from configs, nor the task's variables from those of its image.
func (tf *TaskFiles) valuesInContainer(ctx context.Context, taskID string) (values taskValues, isKnown bool) {
	found, err := tf.conn.find(ctx, labelTaskID+"="+taskID)
	if err != nil || len(found) == 0 {
		return values, false
	}
	var in container.InspectResponse
	err = tf.conn.do(ctx, func(c *client.Client) (err error) {
		in, err = c.ContainerInspect(ctx, found[0].ID)
		return err
	})
	if err != nil || in.Config == nil {
		return values, false
	}
	for _, m := range in.Mounts {
		if !tf.secrets.holds(taskID, m.Source) {
			continue
		}
		data, err := os.ReadFile(m.Source)
		if err != nil {
			return values, false
		}
		values.secrets = append(values.secrets, string(data))
	}
	values.env = in.Config.Env
	values.public = localAddresses
	return values, true
}

func (v taskValues) removeFrom(output string) string {
	var variables []string
	for _, pair := range v.env {
		if _, value, _ := strings.Cut(pair, "="); !strings.HasPrefix(value, api.SecretScheme) {
			variables = append(variables, value)
		}
	}
	mayBeCut := len(output) >= engineOutputLimit
	output = redactorOf(v.secrets, "").Text(output)
	output = redactorOf(variables, v.public).Text(output)
	if !mayBeCut {
		return output
	}
	return withoutCutValue(output, slices.Concat(v.secrets, variables))
}

// redactorOf returns a redactor for some values, and for the passwords in those that are URLs.
func redactorOf(values []string, public string) *redact.Redactor {
	redactor := new(redact.Redactor)
	redactor.AddPublic(public)
	for _, value := range values {
		redactor.Add(secret.New(value))
		if address, err := url.Parse(strings.TrimSpace(value)); err == nil {
			password, _ := address.User.Password()
			redactor.Add(secret.New(password))
		}
	}
	return redactor
}

// withoutCutValue redacts the beginning of a value at the end of an output that was cut. The engine marks a cut with "...".
func withoutCutValue(output string, values []string) string {
	text, isCut := strings.CutSuffix(output, "...")
	if !isCut {
		return output
	}
	for size := min(maxFragment, len(text)); size > 0; size-- {
		end := text[len(text)-size:]
		beginsLine := func(value string) bool { return strings.Contains("\n"+value, "\n"+end) }
		if slices.ContainsFunc(values, beginsLine) {
			return strings.TrimSuffix(text, end) + secret.Placeholder + "..."
		}
	}
	return output
}

// filtered returns the end of an output without the values of its task.
func (w *outputTail) filtered(filter outputFilter) string {
	text := filter(string(*w))
	if len(*w) < maxOutputTail {
		return text
	}
	// The tail may begin in the middle of a value, so its first bytes are dropped unless the filter has replaced them.
	start := 0
	for start < min(maxFragment, len(text)) && text[start] == (*w)[start] {
		start++
	}
	return text[start:]
}
