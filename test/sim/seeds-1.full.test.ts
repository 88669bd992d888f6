/** Runs random clusters under random faults. */
import { seedsAreWell } from './seeds.ts'

seedsAreWell(1, 5)
