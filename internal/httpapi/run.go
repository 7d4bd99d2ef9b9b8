package httpapi

import "shoal/internal/routes"

func (s *server) runRoutes() routes.Table[who, where, handler] { return nil }
