/** Random clusters under random faults. `npm test` runs five seeds, and `test:long` fifteen more. */
import { seedsAreWell } from './seeds.ts'

seedsAreWell(1, 5)
