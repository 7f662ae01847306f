# every field is commented out
