/**
 * Grades the Python skeleton of lab 2 and its solution with few seeds. all-seeds.long.test.ts uses all seeds.
 */
import { testSkeleton } from './skeletons.ts'

const SEED_COUNT = 2

testSkeleton('lab-2.py', SEED_COUNT)
