share: .nan
