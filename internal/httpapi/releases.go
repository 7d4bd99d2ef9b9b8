package httpapi

import (
	"net/http"
	"strconv"

	"shoal/internal/access"
	"shoal/internal/routes"
	"shoal/service/releaseapi"
)

func (s *server) releaseRoutes() routes.Table[who, where, handler] {
	on := routes.On[who, where, handler]
	return routes.Table[who, where, handler]{
		on("GET", "/shoal/stacks/{name}/releases", may(access.Read, access.Services), managers, find(releaseapi.History)),
		on("POST", "/shoal/stacks/{name}/releases", may(access.Update, access.Services), managers, submitFor(releaseapi.Record)),
		on("DELETE", "/shoal/stacks/{name}/releases", may(access.Remove, access.Services), managers, s.stackForget),
		on("GET", "/shoal/stacks/{name}/rollback", may(access.Read, access.Services), managers, s.stackRollbackPlan),
		on("POST", "/shoal/stacks/{name}/rollback", may(access.Update, access.Services), managers, submitFor(releaseapi.RollBack)),
		on("GET", "/shoal/stack-previews", may(access.Read, access.Services), managers, show(releaseapi.Previews)),
		on("POST", "/shoal/stack-previews", may(access.Create, access.Services), managers, submit(releaseapi.BeginPreview)),
	}
}

func (s *server) stackForget(w http.ResponseWriter, r *request) error {
	preview, err := releaseapi.Forget(r.Context(), r.control, r.named())
	return respond(w, struct{ Preview bool }{preview}, err)
}

func (s *server) stackRollbackPlan(w http.ResponseWriter, r *request) error {
	to, err := r.query("to")
	if err != nil {
		return err
	}
	var number uint64
	if to != "" {
		if number, err = strconv.ParseUint(to, 10, 64); err != nil {
			return invalid("invalid release %q: must be its number", to)
		}
	}
	plan, err := releaseapi.PlanRollback(r.Context(), r.control, r.named(), number)
	return respond(w, plan, err)
}
