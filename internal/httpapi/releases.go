package httpapi

import (
	"net/http"
	"strconv"

	"shoal/service/releaseapi"
)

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
