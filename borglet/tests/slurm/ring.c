/* Passes a message of 8 MiB from each MPI rank to the next, and counts the wrong values and the hosts. With an argument, it aborts. */
#include <mpi.h>
#include <stdio.h>

enum { COUNT = 2 << 20 };
static int sent[COUNT], received[COUNT];

int main(int argc, char **argv) {
    int rank, size, rank_on_host;
    MPI_Comm host;
    MPI_Init(&argc, &argv);
    MPI_Comm_rank(MPI_COMM_WORLD, &rank);
    MPI_Comm_size(MPI_COMM_WORLD, &size);
    if (argc > 1 && rank == 1) MPI_Abort(MPI_COMM_WORLD, 1);
    MPI_Comm_split_type(MPI_COMM_WORLD, MPI_COMM_TYPE_SHARED, 0, MPI_INFO_NULL, &host);
    MPI_Comm_rank(host, &rank_on_host);

    int next = (rank + 1) % size, previous = (rank + size - 1) % size;
    for (int i = 0; i < COUNT; i++) sent[i] = i + rank;
    MPI_Sendrecv(sent, COUNT, MPI_INT, next, 0, received, COUNT, MPI_INT, previous, 0, MPI_COMM_WORLD, MPI_STATUS_IGNORE);

    int own[2] = {rank_on_host == 0, 0}, all[2];
    for (int i = 0; i < COUNT; i++) own[1] += received[i] != i + previous;
    MPI_Reduce(own, all, 2, MPI_INT, MPI_SUM, 0, MPI_COMM_WORLD);
    if (rank == 0) printf("%d ranks on %d hosts, %d wrong values\n", size, all[0], all[1]);
    return MPI_Finalize();
}
