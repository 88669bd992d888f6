/** Random clusters under random faults. `npm test` runs ten seeds, and `test:long` ten more. */
import { seedsAreWell } from './seeds.ts'

seedsAreWell(11, 20)
