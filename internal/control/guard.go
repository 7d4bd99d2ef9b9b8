package control

import (
	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/service"
)

// guard has the last word on a transaction that a caller asked for, when its changes are known.
// All requests that change the cluster pass here, whatever their endpoint.
func (c *Control) guard(tx *store.Tx) error {
	if err := c.Permit(tx); err != nil {
		return err
	}
	return c.audit(tx)
}

// Permit returns an error if the caller's role or a quota does not allow a transaction.
func (c *Control) Permit(tx *store.Tx) error {
	if err := c.authorize(tx); err != nil {
		return err
	}
	return withinQuotas(tx)
}

// withinQuotas returns an error if a transaction has a stack use more than its quota allows.
func withinQuotas(tx *store.Tx) error {
	if tx.Quotas.Len() == 0 {
		return nil
	}
	for was, is := range tx.Changed() {
		s, ok := is.(*api.Service)
		if !ok {
			continue
		}
		old, _ := was.(*api.Service)
		if err := service.WithinQuota(tx, old, s); err != nil {
			return err
		}
	}
	return nil
}
