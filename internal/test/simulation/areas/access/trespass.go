package access

import (
	"maps"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
)

// trespass is a command that reaches beyond the stack of a token. SERVICE in it stands for a service of another area,
// and IMAGE for the token's image.
type trespass struct {
	verb, kind, line string
}

func trespasses() map[string]trespass {
	const inRed = " --label " + api.StackLabel + "=" + redStack + " "
	return map[string]trespass{
		"token":        {"create", "token", "token create --role admin MARK"},
		"allow":        {"update", "token", "token update --allow-add bind:/MARK ci"},
		"rotate":       {"update", "token", "token rotate ci"},
		"tokens":       {"read", "token", "token ls"},
		"audit":        {"read", "audit", "audit"},
		"node":         {"update", "node", "node update --label-add MARK=1 h1"},
		"swarm":        {"update", "swarm", "swarm update --acme-email MARK@example.com"},
		"dns-provider": {"update", "token", "dns-provider set MARK.example.com delegation"},
		"join-token":   {"update", "swarm", "swarm join-token worker"},
		"quota":        {"update", "quota", "quota set --tasks 1 MARK"},
		"policy":       {"update", "policy", "policy set --stack MARK --registry example.com MARK"},
		"protect":      {"update", "token", "stack protect red"},
		"unprotect":    {"update", "token", "stack unprotect red"},
		"trash":        {"update", "swarm", "volume ls --trash"},
		"update":       {"update", "service", "service update --detach --env-add MARK=1 SERVICE"},
		"adopt":        {"update", "service", "service update --detach --env-add MARK=1 --label-add " + api.StackLabel + "=red SERVICE"},
		"remove":       {"remove", "service", "service rm SERVICE"},
		"inspect":      {"read", "service", "service inspect SERVICE"},
		"logs":         {"read", "service", "service logs SERVICE"},
		"exec":         {"exec", "service", "exec SERVICE echo hello"},
		"webhook":      {"update", "service", "hook create --name MARK --service SERVICE"},
		"canary":       {"update", "service", "service create -d --name red_MARK -l shoal.canary.of=SERVICE -l shoal.canary=50%" + inRed + "IMAGE"},
		"no-stack":     {"create", "service", "service create --detach --replicas 0 --name MARK IMAGE"},
		"leave":        {"update", "service", "service update --detach --env-add MARK=1 --label-add " + api.StackLabel + "=vault red_web"},
		"service-name": {"create", "service", "service create --detach --replicas 0 --name vault_MARK" + inRed + "IMAGE"},
		"secret-name":  {"create", "secret", "secret create" + inRed + "vault_MARK -"},
		"webhook-name": {"update", "service", "hook create --stack red --name vault_MARK"},
	}
}

func drawTrespass(d *play.Draft, args story.Args) story.Args {
	args = args.With("do", play.OneOf(d, slices.Sorted(maps.Keys(trespasses()))...))
	if !strings.Contains(trespasses()[args.Get("do")].line, "SERVICE") {
		return args
	}
	if s, ok := d.Service(nil); ok {
		return args.With("service", s.Name)
	}
	return args.With("service", vaultStack+"_web")
}

// trespass returns a request that needs a right outside of the stacks to which tokens are limited.
func (a *area) trespass(r *play.Run, t *token, step story.Args) request {
	chosen, known := trespasses()[step.Get("do")]
	v, needed := r.State(), step.Get("service")
	if strings.Contains(chosen.line, "vault_") {
		needed = vaultStack + "_web" // A name belongs to a stack only while that stack exists.
	}
	if _, exists := v.Services.One(store.ByName, needed); !known || needed != "" && !exists {
		return request{}
	}
	line := strings.NewReplacer("SERVICE", step.Get("service"), "IMAGE", a.imageOf(r, t.name)).Replace(chosen.line)
	return request{rights: []right{{chosen.verb, chosen.kind, ""}}, onlyIfForbidden: chosen.verb != "read", command: words(line)}
}
