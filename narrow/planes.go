package narrow

// Plane is a layer of tool access. Each plane can only remove tools.
type Plane string

// The planes, from the widest to the narrowest.
const (
	PlaneTenant      Plane = "tenant"
	PlaneSpec        Plane = "spec"
	PlanePins        Plane = "pins"
	PlaneBind        Plane = "bind"
	PlaneUnreachable Plane = "unreachable"
	PlaneWithheld    Plane = "withheld"
)

// Planes holds the access layers for one server's tools. The zero value permits none.
type Planes struct {
	// Tenant is the set of tools that the tenant's policy permits.
	Tenant Grant
	// Spec is what the Spec grants; a Spec that lists nothing grants [All].
	Spec Grant
	// Unpinned holds the tools that differ from the server's pinned definitions. It maps each name to a
	// description of the difference.
	Unpinned map[string]string
	// Unbound holds the tools that lack an argument which the operator has bound. It maps each name to the reason.
	Unbound map[string]string
	// Reachable reports whether the server is currently available.
	Reachable bool
	// Withheld is the set of tools that are temporarily disabled.
	Withheld Grant
}

// Callable reports whether the tool with this server-side name may be called. If not, it also returns the
// first plane that denies the tool, in the order tenant, Spec, pins, bind, unreachable, withheld.
func Callable(tool string, planes Planes) (bool, Plane) {
	switch {
	case !planes.Tenant.Permits(tool):
		return false, PlaneTenant
	case !planes.Spec.Permits(tool):
		return false, PlaneSpec
	case planes.Unpinned[tool] != "":
		return false, PlanePins
	case planes.Unbound[tool] != "":
		return false, PlaneBind
	case !planes.Reachable:
		return false, PlaneUnreachable
	case planes.Withheld.Permits(tool):
		return false, PlaneWithheld
	default:
		return true, ""
	}
}
