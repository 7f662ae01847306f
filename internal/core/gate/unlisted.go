package gate

import "errors"

// ErrSpecNeverListed is a cause of the error of [Rules.CheckSpec] if this process has never permitted the Spec. Another process
// has then started the Run, perhaps with a newer configuration file. This one must send nothing, but must not end the Run either.
var ErrSpecNeverListed = errors.New("this process has never listed the Spec")
