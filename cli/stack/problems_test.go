package stack

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestListShowsProblems(t *testing.T) {
	down := []api.ServiceProblem{{Service: "a", State: api.ServiceDown}, {Service: "b", State: api.ServiceUpdatePaused}, {Service: "c", State: api.ServiceDown}}
	fromGit := func(stack string, problems []api.ServiceProblem) api.GitStatus {
		deployed := &api.GitDeployment{Commit: "c0ffee", State: api.GitDeployed}
		return api.GitStatus{GitStack: api.GitStack{GitSpec: api.GitSpec{Stack: stack}, Last: deployed, Live: deployed}, Problems: problems}
	}
	plain := swarm.Service{Spec: swarm.ServiceSpec{Annotations: swarm.Annotations{Labels: map[string]string{api.StackLabel: "plain"}}}}
	all := []api.GitStatus{fromGit("good", nil), fromGit("git", down)}
	stacks := table([]swarm.Service{plain}, all, nil)
	addProblems(stacks, all, nil, map[string][]api.ServiceProblem{"plain": down, "git": down})
	for _, row := range stacks.Rows {
		want := "down: a, c; update paused: b"
		if row["Name"] == "good" {
			want = inSync
		}
		if row["Status"] != want {
			t.Errorf("stack %s: got %q, want %q", row["Name"], row["Status"], want)
		}
	}
}
