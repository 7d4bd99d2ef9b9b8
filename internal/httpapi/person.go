package httpapi

import (
	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/badinput"
)

// notePerson adds the name that a client on the socket reports to the caller of its request. Such a client has full access
// anyway. Other callers have a verified name, which they must not be able to disguise.
func (r *request) notePerson(c caller) error {
	person := r.Header.Get(api.PersonHeader)
	if person == "" || c.Means != access.Socket || c.OnBehalf {
		return nil
	}
	if err := api.CheckPerson(person); err != nil {
		return badinput.Errorf("header %s %v", api.PersonHeader, err)
	}
	c.Person = person
	r.Request = r.WithContext(withCaller(r.Context(), c))
	return nil
}
