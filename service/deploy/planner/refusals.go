package planner

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// refuseService makes the plan fail for a reason that the leader's dry run does not know.
func (p *planner) refuseService(name, format string, args ...any) {
	reason := fmt.Sprintf(format, args...)
	p.result.refuse(name, reason)
	p.ownRefusals[name] = append(p.ownRefusals[name], strings.ReplaceAll(reason, "\n", ": "))
}

// showRefusals adds the reasons of refuseService to the planned changes, where dry runs and the console show those of the leader.
func (p *planner) showRefusals() {
	for i, c := range p.result.Changes {
		reasons := p.ownRefusals[c.Name]
		if c.Kind != string(api.KindService) || len(reasons) == 0 {
			continue
		}
		preview := cmp.Or(c.Preview, &api.Preview{})
		if preview.Refused != "" {
			reasons = append(reasons, preview.Refused)
		}
		preview.Refused = strings.Join(reasons, "; ")
		p.result.Changes[i].Preview = preview
	}
}
