? name
: x
