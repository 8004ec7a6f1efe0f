package fsm

// For registration_test.go.
var (
	ApplicationWeight = applicationWeight
	ResourcesWeight   = resourcesWeight
)

func Successor(d *Driver, m Meta) *Driver { return (&tx{meta: m}).successor(d) }
