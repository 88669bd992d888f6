/**
 * The commit against which speed is measured. Compared only with its parent, each commit could lose a little.
 */
export const BASE_COMMIT = '77e94fa0'
