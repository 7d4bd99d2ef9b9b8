package console

import (
	"context"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/deploy/events"
)

// variableActions returns the buttons for the variables on the page of a stack.
func (s *console) variableActions() map[string]action {
	return map[string]action{
		"set-variable": {
			needs: "update variable", label: "Save", command: "env set --stack {stack} {name}", style: primary,
			run: changeVariables(variableToSet),
		},
		"import-variables": {
			needs: "update variable", label: "Import", command: "env import --stack {stack} .env",
			run: changeVariables(variablesToImport),
		},
		"remove-variable": {
			needs: "remove variable", label: "Remove", command: "env rm --stack {stack} {name}", style: danger,
			run: changeVariables(variableToRemove), title: "Remove the variable {name}?",
			ask: "The services that use it are deployed again, with the default from the Compose file or with an empty value.",
		},
		"reveal-variable": {
			needs: "reveal variable", label: "Show", command: "env ls --stack {stack} --reveal {name}", run: revealVariable, showsResult: true,
		},
	}
}

// stackVariables returns the variables of a stack, or nothing if the user may not list them.
func (v *visit) stackVariables(stack string) ([]api.VariableStatus, error) {
	list, err := v.cluster.Variables(v.Context(), stack)
	if errdefs.IsPermissionDenied(err) {
		return nil, nil
	}
	return list, err
}

func variableToSet(o *operation) (change api.VariableChange, err error) {
	name, value := o.field("name"), withUnixNewlines(o.form.Get("value"))
	switch {
	case o.form.Has("generate") && value != "":
		return change, errdefs.ErrInvalidArgument.WithMessage("enter a value or generate one, but not both")
	case o.form.Has("generate"):
		change.Generate = []string{name}
	case value == "": // The form never has the current value, so an empty field must not replace it.
		return change, errdefs.ErrInvalidArgument.WithMessage("the value is missing: to set an empty value, import the line " + name + "=")
	default:
		change.Set = map[string]secret.Value{name: secret.New(value)}
	}
	return change, nil
}

func variablesToImport(o *operation) (change api.VariableChange, err error) {
	values, warnings, err := compose.ImportEnvFile(".env", []byte(withUnixNewlines(o.form.Get("text"))), nil)
	if err != nil {
		return change, errdefs.ErrInvalidArgument.WithMessage(err.Error())
	}
	if len(values) == 0 {
		return change, errdefs.ErrInvalidArgument.WithMessage("the text has no variables: write NAME=VALUE in each line")
	}
	for _, text := range warnings {
		o.print(text)
	}
	return api.VariableChange{Set: secret.MapValues(values, secret.New)}, nil
}

func variableToRemove(o *operation) (api.VariableChange, error) {
	return api.VariableChange{Remove: []string{o.field("name")}}, nil
}

// changeVariables returns the action that stores the change in a form, and starts the deployment that applies it.
func changeVariables(read func(*operation) (api.VariableChange, error)) actionFunc {
	return func(ctx context.Context, o *operation) error {
		stack := o.form.Get("stack")
		change, err := read(o)
		if err != nil {
			return err
		}
		report := "The change was submitted."
		if o.form.Has("later") {
			change.NoDeploy, report = true, "The change was submitted, and takes effect in the next deployment."
		}
		deployer := deploy.Deployer{Cluster: o.Cluster, OnEvent: func(event events.Event) {
			if text := event.String(); text != "" {
				o.print(text)
			}
		}}
		_, err = deployer.ChangeVariables(ctx, stack, change, deploy.Options{Timeout: deployTimeout, OnlySubmit: true})
		return o.report(report, err)
	}
}

func revealVariable(ctx context.Context, o *operation) error {
	list, err := o.Cluster.RevealVariables(ctx, o.form.Get("stack"))
	if err != nil {
		return err
	}
	i := slices.IndexFunc(list, func(v api.VariableStatus) bool { return v.Name == o.field("name") })
	if i < 0 {
		return errdefs.ErrNotFound.WithMessage("variable " + o.field("name") + " not found")
	}
	o.secret = list[i].Value.Reveal()
	if o.secret == "" {
		return o.report(list[i].Name+" is empty.", nil)
	}
	return o.report("The value of "+list[i].Name+":", nil)
}

// usesVariables reports whether a draft has variables of its own. A file that the console has generated has none, and
// must not replace the sources that the stack's variables are deployed with.
func (d *draft) usesVariables() bool {
	return slices.ContainsFunc(d.Variables, func(v draftVariable) bool { return !maskedName().MatchString(v.Name) })
}
