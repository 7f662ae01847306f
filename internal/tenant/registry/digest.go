package registry

// digestLocation differs from the location of every stored secret, which has four parts.
const digestLocation = "request digest"

// SealDigest encrypts the digest of a request that may contain a secret. Without a key it returns the digest, because no
// secret can be stored then.
func (s *Secrets) SealDigest(digest []byte) []byte {
	if len(s.keys) == 0 {
		return digest
	}
	return s.keys[0].Seal(digest, digestLocation)
}

// OpenDigest is the inverse of [Secrets.SealDigest]. It returns its argument if no key decrypts it.
func (s *Secrets) OpenDigest(sealed []byte) []byte {
	for _, key := range s.keys {
		if digest, ok := key.Open(sealed, digestLocation); ok {
			return digest
		}
	}
	return sealed
}
