package secretname

// Unset is a tenant's secret that refers to an unset environment variable.
type Unset struct {
	Name string
	// Err gives the file, the line and the variable.
	Err error
}

// UnsetError is the error of a secrets file whose only problems are unset variables. It is not empty.
type UnsetError []Unset

func (e UnsetError) Error() string { return e[0].Err.Error() }

func (e UnsetError) Unwrap() error { return e[0].Err }
