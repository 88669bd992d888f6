/**
 * The commit against which speed is measured. Compared only with its parent, each commit could lose a little.
 */
export const BASE_COMMIT = '6b98e824'
