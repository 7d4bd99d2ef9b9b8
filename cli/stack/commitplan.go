package stack

import (
	"context"
	"errors"
	"slices"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
	"github.com/shoal-cluster/shoal/service/gitcontext"
)

// PlanCommit is the dry run of DeployCommit, and needs the same sandbox. The plan has the commit's variables even if
// there is an error, because a missing variable is a common cause.
func PlanCommit(ctx context.Context, cli *command.CLI, job api.GitJob) (*api.GitPlan, error) {
	plan := &api.GitPlan{}
	err := withRedaction(cli, job.Stack, true, func() error { return planCommit(ctx, cli, job, plan) })
	for i := range plan.Variables {
		v := &plan.Variables[i]
		v.Default, v.Description = cli.Decrypted.Text(v.Default), cli.Decrypted.Text(v.Description)
	}
	return plan, err
}

func planCommit(ctx context.Context, cli *command.CLI, job api.GitJob, result *api.GitPlan) error {
	options, err := commitOptions(cli, job)
	if err != nil {
		return err
	}
	options.Build.FetchGit = func(context.Context, gitcontext.Request) (string, func(), error) {
		return "", nil, errors.New("a plan does not download other git repositories, but the deployment does")
	}
	files, err := commitFiles(cli, job)
	if err != nil {
		return err
	}
	files.input.Name = job.Stack
	variables, err := compose.Variables(files.input)
	if err != nil {
		return err
	}
	for _, v := range variables {
		result.Variables = append(result.Variables, api.GitVariable{
			Name: v.Name, Default: v.Default, Description: v.Meaning, Required: v.Required, Secret: v.Secret,
		})
	}
	files.useClusterForCommit(ctx, job)
	stack, err := files.load(ctx, job.Stack)
	if err != nil {
		return err
	}
	planner.MarkStoppedByFile(stack)
	out := &printer{cli: cli, outcome: &outcome{}}
	plan, err := out.deployer().Plan(ctx, stack, options)
	if err != nil {
		return err
	}
	plan.Redact(cli.Decrypted)
	for _, q := range plan.Questions {
		asks := func(c api.PlannedChange) bool {
			return c.Preview != nil && slices.ContainsFunc(c.Preview.Questions, func(own api.Question) bool { return own.ID() == q.ID() })
		}
		if !slices.ContainsFunc(plan.Changes, asks) { // The other questions are shown with their services.
			warn(cli, "the deployment would be refused: "+q.Text)
		}
	}
	result.Changes = slices.DeleteFunc(plan.Changes, func(c api.PlannedChange) bool { return c.Action == planner.Unchanged })
	return plan.Refused()
}
