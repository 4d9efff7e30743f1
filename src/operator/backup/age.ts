/** The parts of the library that backups use. A dynamic import of the package itself would put all of it into the bundles. */
export { Decrypter, Encrypter, Stanza } from 'age-encryption'
